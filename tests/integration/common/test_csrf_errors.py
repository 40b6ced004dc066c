"""Forms that fail the CSRF check are refused with an explanation."""

import pytest
from django.test import Client

PUBLIC = "https://s3.example.com"


def refused(**headers):
    """Return the page that a login without a token gets."""
    browser = Client(enforce_csrf_checks=True, headers=headers)
    answer = browser.post("/admin/login/", {"username": "olga"})
    assert answer.status_code == 403
    return answer.content.decode()


@pytest.mark.parametrize("site", [{}, {"Sec-Fetch-Site": "same-origin"}])
def test_csrf_error_behind_host_rewriting_proxy_names_the_setting(node, site):
    assert f"RS3GW_PUBLIC_URL={PUBLIC}" in refused(Origin=PUBLIC, **site)


@pytest.mark.parametrize("site", ["cross-site", "same-site"])
def test_cross_site_csrf_error_names_no_setting(node, site):
    page = refused(Origin="https://evil.example", **{"Sec-Fetch-Site": site})
    assert "another site" in page
    assert "evil.example" not in page


def test_csrf_error_over_http_links_to_https(node, settings):
    settings.CSRF_COOKIE_SECURE = True
    settings.RS3GW_PUBLIC_URL = f"{PUBLIC}/"
    assert f'href="{PUBLIC}/admin/"' in refused(Origin="http://testserver")


def test_stale_form_error_suggests_reload(node):
    assert "load the page again" in refused(Origin="http://testserver")
