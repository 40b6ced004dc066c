"""A form of the admin that is sent twice acts once, and shows the same result."""

import re
from html.parser import HTMLParser
from urllib.parse import urljoin

import pytest
from django.contrib.sessions.models import Session
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import OperationalError
from django.http import HttpResponse
from django.test import Client, RequestFactory

from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.console import form_records, repeated_forms
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.models import AccessKey
from tests.helpers.fixtures.operator_node import PASSWORD
from tests.integration.console import page_tour

TOKEN = "csrfmiddlewaretoken"
NEW_KEY = "/admin/s3/accesskey/add/"
KEYS = "/admin/s3/accesskey/"


class Forms(HTMLParser):
    """What each button of a page posts, with some text in the fields that must have one."""

    def __init__(self, url, text):
        super().__init__()
        self._url, self._forms, self._buttons = url, {}, []
        self._open = self._select = None
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        name, value, kind = given.get("name"), given.get("value") or "", given.get("type")
        if tag == "form" and given.get("method") == "post":
            self._open = given.get("id", len(self._forms))
            self._forms[self._open] = given.get("action"), {}
        elif tag in ("button", "input") and (kind or tag) in ("submit", "button"):
            if kind != "button":
                self._buttons.append((given.get("form", self._open), given))
        elif self._open is not None:
            fields = self._forms[self._open][1]
            if tag == "select":
                self._select = name
            elif tag == "option" and value and ("selected" in given or self._select not in fields):
                fields[self._select] = value
            elif name and (kind not in ("checkbox", "radio", "file") or "checked" in given):
                fields[name] = value or ("twice" if "required" in given else "")

    def handle_endtag(self, tag):
        if tag == "form":
            self._open = None

    def posts(self):
        for form, button in self._buttons:
            if form in self._forms:
                action, fields = self._forms[form]
                own = {button["name"]: button.get("value", "")} if "name" in button else {}
                yield urljoin(self._url, button.get("formaction") or action or ""), fields | own


def filled(client, url, **fields):
    return {TOKEN: re.search(f'{TOKEN}" value="(\\w+)', client.get(url).text)[1], **fields}


def secret_in(response):
    return re.findall(r'id="secret-\d">([^<]+)', response.text)[1]


def done():
    return AuditEntry.objects.filter(outcome="done").count()


@pytest.fixture
def key_form(console):
    return filled(console, NEW_KEY, name="shop", user="root")


def test_every_form_acts_once(console, region, put_object, monkeypatch, settings, tmp_path):
    page_tour.refuse_connections(monkeypatch)
    page_tour.set_up(console, region, put_object)
    urls = [one.url for route in page_tour.routes() for one in page_tour.visits_of_route(route)]
    posts = {}
    for url in dict.fromkeys(urls):
        if (
            url.startswith("/admin/")
            and "prefix=" not in url
            and not page_tour.LEFT_OUT.search(url)
        ):
            page = console.get(url).getvalue().decode(errors="replace")
            for target, fields in Forms(url, page).posts():
                assert TOKEN in fields, url
                posts.setdefault((target.partition("?")[0], *fields), (target, fields))
    acted = 0
    for target, fields in posts.values():
        if "logout" in target:
            continue
        if "destination" in fields and "backups" in target:
            fields["destination"] = str(tmp_path / "backups")
        console.cookies.pop(settings.MESSAGE_COOKIE_NAME, None)
        before = AuditEntry.objects.count()
        first = console.post(target, fields)
        entries = AuditEntry.objects.count()
        if not any(one.changes for one in AuditEntry.objects.order_by("pk")[before:]):
            continue
        acted += 1
        again = console.post(target, fields)
        assert AuditEntry.objects.count() == entries, target
        assert (again.content, again.get("Location")) == (first.content, first.get("Location"))
    assert len(posts) > 50
    assert acted > 10


def test_same_fields_from_a_new_page_act_again(console, key_form):
    first = secret_in(console.post(NEW_KEY, key_form))
    assert secret_in(console.post(NEW_KEY, key_form)) == first
    assert secret_in(console.post(NEW_KEY, key_form | {"name": "blog"})) != first
    assert secret_in(console.post(NEW_KEY, key_form | filled(console, NEW_KEY))) != first
    assert secret_in(console.post(NEW_KEY, key_form)) == first
    assert AccessKey.objects.filter(name__in=["shop", "blog"]).count() == 3


def test_repeat_gets_the_message_of_a_lost_answer(console, settings):
    url = "/admin/storage/bucket/add/"
    form = filled(console, url, name="photos", owner="root")
    console.post(url, form)
    del console.cookies[settings.MESSAGE_COOKIE_NAME]
    shown = console.get(console.post(url, form)["Location"])
    assert shown.text.count("Created the bucket photos") == 1


def test_action_acts_again_after_its_reverse(console):
    key, _ = access_keys.create_access_key(name="shop", owner="root", author="olga")
    row = re.search(r'_selected_action" value="([^"]+)', console.get(f"{KEYS}?q=shop").text)[1]
    form = filled(console, KEYS, _selected_action=row)
    for action in ("disable", "enable", "disable"):
        console.post(KEYS, form | {"action": action})
        key.refresh_from_db()
        assert key.is_enabled == (action == "enable")


def test_refused_form_acts_once_its_cause_is_gone(console, key_form, api):
    form = key_form | {"user": "shop"}
    assert "errorlist" in console.post(NEW_KEY, form).text
    assert api.post("/api/s3-users/", {"user_id": "shop"}).status_code == 201
    assert secret_in(console.post(NEW_KEY, form))


def test_result_is_sealed_for_its_login(console, operator, key_form, settings):
    secret = secret_in(console.post(NEW_KEY, key_form))
    assert secret not in str(list(Session.objects.values_list()))
    other = Client()
    other.force_login(operator)
    assert secret not in other.post(NEW_KEY, key_form).text

    cookie = console.cookies[settings.SESSION_COOKIE_NAME].value
    console.post("/admin/logout/")
    console.cookies[settings.SESSION_COOKIE_NAME] = cookie
    assert console.post(NEW_KEY, key_form)["Location"].startswith("/admin/login/")


def test_late_repeat_neither_acts_nor_shows_the_secret(console, key_form, monkeypatch):
    secret, later = secret_in(console.post(NEW_KEY, key_form)), clock.now() + 3600
    monkeypatch.setattr(clock, "now", lambda: later)
    late = console.post(NEW_KEY, key_form)
    assert (late.status_code, secret in late.text) == (409, False)
    assert "It was carried out then" in late.text
    assert AccessKey.objects.filter(name="shop").count() == 1


@pytest.mark.parametrize("has_got_cookies", [False, True])
def test_login_that_is_sent_twice_logs_in(operator, settings, has_got_cookies):
    browser, url = Client(enforce_csrf_checks=True), "/admin/login/"
    form = filled(browser, url, username="olga", password=PASSWORD)
    before = browser.cookies[settings.CSRF_COOKIE_NAME].value
    browser.post(url, form)
    if not has_got_cookies:
        browser.cookies.clear()
        browser.cookies[settings.CSRF_COOKIE_NAME] = before
    assert browser.post(url, form).status_code == 302
    assert (browser.get("/admin/").status_code, done()) == (200, 1)
    assert Client(enforce_csrf_checks=True).post(url, form).status_code == 403


def send(view, console, form):
    browser = RequestFactory()
    browser.cookies = console.cookies
    return repeated_forms.act_once(view)(browser.post(NEW_KEY, form))


def test_form_whose_process_has_died_is_not_carried_out_again(console, key_form, monkeypatch):
    def die(_request):
        raise SystemExit

    with pytest.raises(SystemExit):
        send(die, console, key_form)
    monkeypatch.setattr(repeated_forms, "WAIT_SECONDS", 0)
    assert "its node has stopped" in console.post(NEW_KEY, key_form).text
    assert not AccessKey.objects.filter(name="shop").exists()


def test_another_file_is_another_form(console, key_form):
    read = []

    def view(request):
        read.append(request.FILES["file"].read())
        return HttpResponse()

    for data in (b"one", b"one", b"two"):
        send(view, console, key_form | {"file": SimpleUploadedFile("export.zip", data)})
    assert read == [b"one", b"two"]


def test_form_works_where_no_record_can_be_stored(console, key_form, monkeypatch):
    def refuse(*_, **__):
        raise OperationalError("database or disk is full")

    monkeypatch.setattr(Session, "save", refuse)
    assert secret_in(console.post(NEW_KEY, key_form))


def test_records_have_a_limit(console, key_form, monkeypatch):
    monkeypatch.setattr(form_records, "RECORDS_MAX", 2)
    logins = Session.objects.count()
    for name in "abcd":
        console.post(NEW_KEY, key_form | {"name": name})
    assert Session.objects.count() == logins + 2
