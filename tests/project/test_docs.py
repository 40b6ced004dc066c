"""Every setting, metric, event kind and command is documented, and no document promises others.

The links between pages are checked by `make site`.
"""

import re
import subprocess

import pytest

from replication.core.events import EventKind
from rs3gw.command_line.catalog import FORMER_NAMES
from rs3gw.console.manual import manual_index
from tests.helpers.setting_names import ROOT, read_settings, text_of

PACKAGES = ("rs3gw", "cluster", "replication")
DOCUMENTS = sorted(
    [
        *ROOT.glob("*.md"),
        *(ROOT / "docs").rglob("*.md"),
        *(path for package in PACKAGES for path in (ROOT / package).rglob("*.md")),
    ]
)
MANUAL = ROOT / "docs"
PAGES = sorted(path for path in MANUAL.rglob("*.md") if path.parent.name != "decisions")
DECISIONS = sorted((MANUAL / "decisions").glob("0*.md"))
PAGE_IN_TEXT = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
SETTING = re.compile(r"\bRS3GW_[A-Z0-9_]+[A-Z0-9]")
METRIC = re.compile(r"\brs3gw_[a-z0-9_]+[a-z0-9]")
LINK = re.compile(r"\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
MADE_METRIC = re.compile(r'"(rs3gw_[a-z0-9_]+)"')
# Names in quotes that look like metrics and are not.
NOT_METRICS = {"rs3gw_session_", "rs3gw_csrf_", "rs3gw_messages_"}
# What the command line reads where no node runs.
OF_CLIENTS = {"RS3GW_URL", "RS3GW_TOKEN"}
# Anywhere outside this repository means nothing to a reader.
FOREIGN_PATHS = re.compile(r"(?<![\w.])/(work|tmp/w|root)\b")


def code():
    paths = (path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    return {path: path.read_text(encoding="utf-8") for path in paths}


def documented(name, pattern):
    return set(pattern.findall(text_of(name)))


def test_every_setting_is_documented():
    assert read_settings() - documented("docs/reference/settings.md", SETTING) == set()


def test_documents_name_only_existing_settings():
    known = read_settings() | OF_CLIENTS
    for path in DOCUMENTS:
        named = set(SETTING.findall(path.read_text(encoding="utf-8"))) - known
        assert {name.removesuffix("_FILE") for name in named} - known == set(), path


def test_every_metric_is_documented_and_exists():
    made = {name for text in code().values() for name in MADE_METRIC.findall(text)} - NOT_METRICS
    listed = documented("docs/reference/metrics.md", METRIC)
    # A counter is exposed with `_total` at its end, under whichever name the code gives it.
    listed_bases = {name.removesuffix("_total") for name in listed}
    made_bases = {name.removesuffix("_total") for name in made}
    assert made_bases - listed_bases == set()
    assert listed_bases - made_bases == set()


@pytest.mark.parametrize("kind", EventKind)
def test_every_event_kind_is_in_the_wire_protocol(kind):
    assert f"`{kind.value}`" in text_of("docs/internals/wire-protocol.md")


def test_manual_and_hints_use_todays_names_of_commands():
    former = re.compile(rf"rs3gw ({'|'.join(FORMER_NAMES)})(?![\w-])")
    # These keep what they print into a pipe.
    sources = [path for path in code() if not {"commands", "node_formats.py"} & {*path.parts[-2:]}]
    paths = [*sources, *(ROOT / "docs").rglob("*.md"), *(ROOT / "templates").rglob("*.html")]
    assert [path for path in paths if former.search(path.read_text(encoding="utf-8"))] == []


def test_every_make_target_in_a_document_exists():
    targets = set(re.findall(r"^([a-z0-9-]+):", text_of("Makefile"), re.MULTILINE))
    for path in DOCUMENTS:
        named = re.findall(
            r"(?:^|`)make ([a-z0-9-]+)", path.read_text(encoding="utf-8"), re.MULTILINE
        )
        assert set(named) - targets == set(), path


def anchors_of(path):
    headings = HEADING.findall(path.read_text(encoding="utf-8"))
    return {re.sub(r"[^\w\- ]", "", h.lower()).strip().replace(" ", "-") for h in headings}


def test_pages_named_by_the_admin_errors_and_alerts_exist():
    others = [path for folder in ("templates", "docker") for path in (ROOT / folder).rglob("*")]
    texts = code() | {path: path.read_text(errors="ignore") for path in others if path.is_file()}
    for path, text in texts.items():
        for page, anchor in PAGE_IN_TEXT.findall(text):
            assert (ROOT / page).exists(), f"{path} names {page}"
            assert not anchor or anchor in anchors_of(ROOT / page), f"{path} names {page}#{anchor}"


def test_pages_named_by_released_messages_and_alerts_exist():
    links = text_of("tests/vectors/manual-links.txt").split()
    assert len(links) > 100
    for link in links:
        page, _, anchor = link.partition("#")
        assert (ROOT / page).exists(), f"leave a pointer to the new place at {page}"
        assert not anchor or anchor in anchors_of(ROOT / page), link


def is_pointer(page):
    return text_of(page).startswith("# This page has moved\n")


def test_index_lists_every_page_once():
    listed = [ROOT / entry.path for entry in manual_index.entries(text_of("docs/README.md"))]
    pages = {page for page in PAGES if not is_pointer(page)} - {MANUAL / "README.md"}
    assert pages - set(listed) == set()
    assert len(listed) == len(set(listed))


def test_only_upgrade_page_mentions_older_releases():
    remark = re.compile(r"(older|earlier|previous)\s+releases?|release\s+0\.\d", re.IGNORECASE)
    pages = (path for path in PAGES if remark.search(text_of(path)))
    assert [path.name for path in pages] == ["upgrade.md"]


def test_nothing_cites_a_place_outside_the_repository():
    texts = {path: path.read_text(encoding="utf-8") for path in DOCUMENTS} | code()
    found = [
        str(path.relative_to(ROOT)) for path, text in texts.items() if FOREIGN_PATHS.search(text)
    ]
    assert found == []


def test_decision_record_numbers_are_unique():
    numbers = [path.name[:4] for path in DECISIONS]
    assert len(set(numbers)) == len(numbers) > 10


def test_index_of_decisions_has_each_with_its_title_and_marks_the_replaced():
    index = text_of("docs/decisions/README.md")
    listed = re.findall(r"^- \[(.+)\]\((\S+)\)( \(replaced)?", index, re.MULTILINE)
    expected = []
    for path in DECISIONS:
        heading, first_paragraph, *_ = text_of(path).split("\n\n")
        is_replaced = first_paragraph.startswith("> **Replaced")
        assert not is_replaced or LINK.search(first_paragraph), f"{path.name}: by which decision?"
        expected.append((heading.removeprefix("# "), path.name, is_replaced))
    assert sorted((title, name, bool(mark)) for title, name, mark in listed) == sorted(expected)


def test_release_notes_have_no_relative_links():
    files_url = "https://example.com/owner/name/blob/v1.2.3"
    notes = subprocess.check_output([ROOT / ".github/release_notes.sh", files_url], text=True)
    newest_part = text_of("CHANGELOG.md").split("\n## ")[1].partition("\n")[2]
    assert [link for link in LINK.findall(notes) if "://" not in link] == []
    assert notes.replace(f"{files_url}/", "") == newest_part + "\n"


def test_s3_compatibility_page_is_up_to_date():
    from tests.tools import s3_model

    assert text_of("docs/reference/s3-compatibility.md") == s3_model.page(), (
        "write it with: python -m tests.tools.s3_model"
    )


def test_every_screenshot_is_shown_by_a_page():
    text = "".join(path.read_text(encoding="utf-8") for path in DOCUMENTS)
    pictures = (MANUAL / "screenshots").iterdir()
    assert [one.name for one in pictures if f"screenshots/{one.name}" not in text] == []
