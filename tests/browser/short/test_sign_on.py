"""Single sign-on in a real browser, which holds redirects against our content security policy."""

import re

import pytest
from django.contrib.auth.models import User

from rs3gw.django_settings import oidc_provider_settings
from rs3gw.people.core.roles import Role
from rs3gw.people.services import role_of
from tests.helpers.servers import SignOnServer

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def provider(settings):
    server = SignOnServer()
    server.start('{"sub": "1", "preferred_username": "ada", "groups": ["storage"]}')
    settings.RS3GW_OIDC_ISSUER = server.url
    settings.RS3GW_OIDC_NAME = "Example"
    settings.RS3GW_OIDC_ROLES = {"storage": Role.OPERATOR}
    settings.SESSION_COOKIE_SAMESITE = "Lax"
    settings.SOCIALACCOUNT_PROVIDERS = oidc_provider_settings(
        issuer=server.url, client_id="rs3gw", secret="a secret of the tests", name="Example"
    )
    yield server
    server.stop()


def test_sso_button_redirects_to_provider_and_back_to_admin(node, provider, open_page):
    page = open_page("/admin/login/", log_in=False)
    # The provider's page asks for a style sheet of somebody else's.
    page.route(re.compile("^https:"), lambda route: route.fulfill(content_type="text/css", body=""))
    page.get_by_role("button", name="Log in with Example").click()
    page.get_by_role("button", name="Authorize as 1").click()
    page.wait_for_url("**/admin/")
    page.locator(".who", has_text="ada").wait_for()
    assert role_of(User.objects.get(username="ada")) == Role.OPERATOR
