"""The admin serves the manual, finds its pages, and links to them from pages and messages."""

import errno
import html
import re
from urllib.parse import urljoin

import pytest
from django.contrib import admin, messages
from django.contrib.messages.storage.base import Message
from django.template.loader import render_to_string

from rs3gw.common.web.search import search
from rs3gw.conditions.core.declared import CONDITIONS, NODE_FAILED
from rs3gw.console import navigation, page_catalog
from rs3gw.console.manual import manual_files, manual_links, markdown_pages
from rs3gw.console.templatetags.console import with_code
from rs3gw.people import services as people
from rs3gw.storage.disks import disk_probes
from tests.helpers.team_members import logged_in, make_member
from tests.integration.console import admin_urls

INSTALL = "/admin/docs/guide/install.md"


def exists(reference):
    name, _, anchor = reference.partition("#")
    sections = markdown_pages.sections_of(manual_files.read(name))
    return not anchor or anchor in {section.anchor for section in sections}


def help_link(page):
    return re.search(r'class="page-help" href="([^"]+)"', page.text)[1]


def found_in_manual(text):
    groups = search(text, lambda _: True)
    return [hit.url for finder, hits in groups if finder.title == "Manual" for hit in hits]


def test_every_file_is_served_and_every_link_leads_to_a_page_and_an_anchor(console):
    urls = [manual_files.url_of(name) for name in manual_files.files()]
    pages = {url: console.get(url) for url in urls}
    assert [url for url, page in pages.items() if page.status_code != 200] == []

    links = set()
    for url, page in pages.items():
        if page["Content-Type"].startswith("text/html"):
            text = page.text.partition('<div id="content"')[2].partition("</article>")[0]
            assert not re.search(r"<[^>]* style=|<!--|&lt;!-- end", text), url
            targets = re.findall(r'<(?:a href|img src)="(?!https?://)([^"]*)"', text)
            links |= {(url, urljoin(url, html.unescape(target))) for target in targets}

    assert len(links) > 500
    for url, link in sorted(links):
        path, _, anchor = link.partition("#")
        assert path in pages, f"{url} links to {link}"
        assert not anchor or f'id="{anchor}"' in pages[path].text, f"{url} links to {link}"


def test_name_in_a_message_is_the_address_below_the_admin(console):
    page = console.get("/admin/docs/alerts.md")

    assert "<h1>Alerts</h1>" in page.text
    assert '<h3 id="rs3gwnodedown">' in page.text
    assert 'aria-label="On this page"' in page.text


@pytest.mark.parametrize(
    "address",
    [
        "guide/absent.md",
        "guide",
        "../pyproject.toml",
        "guide/../../manage.py",
        "%2e%2e/LICENSE",
        "/etc/hostname",
        "rs3gw/settings.py",
        "docker/compose.yaml",
        "screenshots/",
    ],
)
def test_address_outside_the_manual_is_a_missing_page(console, address):
    page = console.get(f"/admin/docs/{address}")

    assert page.status_code == 404
    assert "The manual has no such page" in page.text


def test_page_shows_its_place_in_the_index_and_the_pages_of_its_group(console):
    page = console.get("/admin/docs/reference/dead-disk.md").text
    crumbs = page.partition('<nav class="crumbs"')[2].partition("</nav>")[0]
    group = page.partition('<nav class="group"')[2].partition("</nav>")[0]

    assert re.findall(r'href="/admin/docs/(.*?)"', crumbs) == [
        "",
        "#reference",
        "#disks-and-protection",
    ]
    assert 'href="/admin/docs/reference/dead-disk.md" aria-current="page"' in group
    assert 'href="/admin/docs/reference/drives.md">' in group
    assert INSTALL not in group


def test_every_picture_of_a_page_is_shown(console):
    for name in manual_files.files():
        if name.endswith(".md") and (count := manual_files.read(name).count("\n![")):
            page = console.get(manual_files.url_of(name)).text
            assert page.count('<img src="/admin/docs/') == count, name

    screenshot = console.get("/admin/docs/screenshots/checklist-light.png")
    assert screenshot["Content-Type"] == "image/png"
    assert screenshot.content.startswith(b"\x89PNG")


def test_drawing_may_have_styles_but_no_scripts(console):
    drawing = console.get("/admin/docs/mirror.svg")

    assert drawing["Content-Type"] == "image/svg+xml"
    assert drawing["Content-Security-Policy"].startswith("default-src 'none'; style-src")


def test_manual_needs_a_login_and_admits_members(client, node):
    member = logged_in(make_member("mia", blue="reader"))

    assert client.get(INSTALL)["Location"] == f"/admin/login/?next={INSTALL}"
    assert member.get(INSTALL).status_code == 200
    assert INSTALL in member.get("/admin/search/?q=install").text
    assert help_link(member.get("/admin/my-keys/")) == "/admin/docs/guide/teams.md#keys"


def test_person_who_must_set_up_a_second_factor_can_read_how(console, monkeypatch):
    monkeypatch.setattr(people, "must_set_up_second_factor", lambda _: True)

    assert console.get("/admin/buckets/").status_code == 302
    assert console.get("/admin/docs/guide/users.md").status_code == 200


def test_every_page_of_the_catalog_names_a_section_that_exists():
    sections = page_catalog.manual_sections()

    assert [page.label for page in page_catalog.all_pages() if not page.manual] == []
    assert [reference for reference in sections.values() if not exists(reference)] == []
    assert [
        name for name in page_catalog.MANUAL_OF_UNLISTED_PAGES if not page_catalog.url_of(name)
    ] == []


def test_every_page_of_the_admin_has_a_section_of_its_own_subject(console):
    urls = [*admin_urls.without_arguments(), *(each.url for each in page_catalog.ACTIONS)]
    general = [url for url in urls if navigation.manual_section_for(url) == manual_files.INDEX]

    # The other addresses without a section belong to buttons, and show no page.
    assert [url for url in general if console.get(url).status_code == 200] == ["/admin/docs/"]


@pytest.mark.parametrize(
    ("url", "section"),
    [
        ("/admin/", "reference/console.md#the-overview"),
        ("/admin/replication/bandwidthlimit/add/", "reference/bandwidth.md"),
        ("/admin/buckets/history/?bucket=photos", "reference/history.md"),
        ("/admin/node/node-1/disks/", "reference/disks.md"),
        ("/admin/account/2fa/", "guide/users.md#second-factor-and-single-sign-on"),
    ],
)
def test_help_in_the_top_bar_opens_the_section_of_the_page(console, bucket, url, section):
    assert help_link(console.get(url)) == f"/admin/docs/{section}"


def test_every_condition_and_alert_has_a_runbook():
    anchors = {
        f"{manual_links.RUNBOOKS}#{section.anchor}"
        for section in markdown_pages.sections_of(manual_files.read(manual_links.RUNBOOKS))
    }
    assert exists(manual_links.ALL_CONDITIONS)
    for condition in CONDITIONS.values():
        assert manual_links.runbook_of(condition) in {*anchors, manual_links.ALL_CONDITIONS}
        for alert in condition.alerts:
            runbook = manual_links.runbook_of(condition, alert.name)
            assert runbook in anchors
            assert runbook.endswith(f"#{alert.name.lower()}")


def test_findings_and_alert_rules_link_to_their_runbook(console):
    runbook = 'href="/admin/docs/alerts.md#rs3gwnodefailed"'
    finding = NODE_FAILED.finding(about="node-2").found_by("node-1")

    assert runbook in render_to_string("console/_needs.html", {"needs": [finding]})
    assert runbook in render_to_string("console/_verdict.html", {"verdict": finding})
    assert runbook in console.get("/admin/alerts/rule/?rule=Rs3gwNodeFailed").text


def test_checklist_and_settings_link_to_the_manual(console, bucket):
    assert 'href="/admin/docs/guide/backups.md#schedule-them"' in console.get("/admin/").text
    assert 'href="/admin/docs/reference/websites.md"' in console.get("/admin/settings/").text


def test_refusal_of_a_disk_links_to_the_page_that_it_names(console, tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(disk_probes, "write_marker", refuse)
    page = console.post("/admin/disks/new/add/", {"path": str(tmp_path), "allow_shared": "on"})

    assert 'see <a class="manual-link" href="/admin/docs/reference/disks.md">' in page.text


def test_error_message_links_to_the_page_that_it_names(console):
    request = console.get("/admin/").wsgi_request
    shown = [Message(messages.ERROR, "<b> is lost: see docs/guide/disasters.md.")]
    context = {**admin.site.each_context(request), "messages": shown}
    page = render_to_string("console/error.html", context, request=request)

    link = '<a class="manual-link" href="/admin/docs/guide/disasters.md">'
    assert f"&lt;b&gt; is lost: see {link}docs/guide/disasters.md</a>." in page


@pytest.mark.parametrize(
    "text",
    [
        "The object docs/guide/install.md cannot be read.",
        "photos/docs/guide/install.md is lost.",
        "Please see docs/guide/absent.md.",
        "Please see docs/guide/install.md.bak.",
        "Run `see docs/guide/install.md`.",
    ],
)
def test_text_that_only_resembles_a_reference_stays_text(text):
    assert "<a" not in with_code(text)


@pytest.mark.parametrize(
    ("text", "pages"),
    [
        ("dead disk", {"guide/protection.md", "reference/dead-disk.md"}),
        ("bandwidth", {"reference/bandwidth.md"}),
        ("upgrade", {"guide/upgrading.md"}),
        ("upgrading", {"guide/upgrading.md", "reference/upgrade.md"}),
        ("erasure coding", {"guide/protection.md"}),
        ("Rs3gwNodeFailed", {"alerts.md#rs3gwnodefailed"}),
        ("forgotten password", {"guide/users.md#a-forgotten-password"}),
        ("docs/alerts.md#rs3gwnodedown", {"alerts.md#rs3gwnodedown"}),
    ],
)
def test_search_lists_the_pages_for_users_first(node, text, pages):
    first = found_in_manual(text)[: len(pages)]

    assert {url.removeprefix("/admin/docs/") for url in first} == pages


def test_search_leaves_out_internals_and_decisions(node):
    urls = [url for text in ("architecture", "frames", "tests") for url in found_in_manual(text)]

    assert urls != []
    assert [url for url in urls if re.search("/(internals|decisions)/", url)] == []


def test_search_leaves_out_pages_that_only_point_to_a_new_place(node):
    assert "/admin/docs/install.md" not in found_in_manual("install")
