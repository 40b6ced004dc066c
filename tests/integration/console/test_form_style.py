"""Every page of the admin has the same style of form, without Django's stock parts."""

import re

from django.contrib.auth.models import User

from replication.regions.rules import rule_writes
from rs3gw.s3.setting_handlers import handlers
from tests.integration.console import admin_urls

STOCK = re.compile(
    r"-{9}|Save and (add|continue|view)|pbkdf2|argon2|<strong>hash|Raw passwords|Designates"
    r"|characters or fewer|Hold down|Password-based|for security.s sake|>Home<|>Go<|admin site"
    r"|related-widget|class=\"form-row|:\s*</(label|legend)>|successfully|quality time|[Mm]ain site"
    r"|Third-Party|Recovery Codes|Account Inactive|Login Cancelled|Are you sure|for verification"
    r"|[Aa]uthenticator (App|code)"
)
OTHER_PAGES = [
    "/admin/auth/",
    "/admin/password_change/",
    "/admin/password_change/done/",
    "/admin/account/2fa/",
    "/admin/account/reauthenticate/",
    "/admin/account/2fa/totp/activate/",
    "/admin/account/inactive/",
    "/admin/account/cancelled/",
    "/admin/account/error/",
]


def test_no_page_shows_default_django_admin_elements(
    console, operator, bucket, region, park, make_events
):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    park(make_events(1))
    console.post("/admin/s3/s3user/add/", {"user_id": "app"})
    urls = [*OTHER_PAGES, f"/admin/auth/user/{operator.pk}/password/"]
    urls += [
        f"{url}?bucket=photos" if url.startswith("/admin/buckets/") else url
        for url in admin_urls.without_arguments()
    ]
    urls += [f"/admin/buckets/setting/?bucket=photos&name={name}" for name in handlers.EDITABLE]
    for model, url in admin_urls.lists().items():
        if row := model._default_manager.first():
            urls += [f"{url}{row.pk}/{action}/" for action in ("change", "delete", "history")]

    pages = {url: console.get(url, follow=True) for url in urls}
    pages["logout"] = console.post("/admin/logout/", follow=True)
    pages["login"] = console.get("/admin/login/")

    assert sum(page.status_code == 200 for page in pages.values()) > 100
    assert {url: hit[0] for url, page in pages.items() if (hit := STOCK.search(page.text))} == {}


def test_editing_a_person_keeps_the_password_and_a_new_one_can_be_set(console):
    ben = User.objects.create_user("ben", password="first secret 42")
    url = f"/admin/auth/user/{ben.pk}/"

    console.post(f"{url}change/", {"username": "ben", "role": "viewer", "is_active": "on"})
    ben.refresh_from_db()
    assert ben.check_password("first secret 42")

    new = dict.fromkeys(("password1", "password2"), "second secret 42")
    console.post(f"{url}password/", {**new, "usable_password": "true"})
    ben.refresh_from_db()
    assert ben.check_password("second secret 42")

    console.post(f"{url}password/", {"usable_password": "false", "unset-password": ""})
    ben.refresh_from_db()
    assert not ben.has_usable_password()
