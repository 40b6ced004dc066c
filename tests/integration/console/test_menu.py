"""The menu has a place for every page, and names it as the glossary and the page itself do."""

import re
from pathlib import Path

import pytest

from rs3gw.console import navigation, page_catalog

GLOSSARY = Path(__file__).parents[3] / "docs/glossary.md"
TABS = [name for section in navigation.SECTIONS for name in section.tabs]
PAGES = {page.name: page for page in page_catalog.all_pages()}
FOR_DIAGNOSIS = [page for pages in page_catalog.DIAGNOSIS_CHAPTERS.values() for page in pages]


def glossary_terms():
    cells = re.findall(r"^\| (.+?) \|", GLOSSARY.read_text(), re.MULTILINE)
    without_links = (re.sub(r"\[(.+)\]\(.+\)", r"\1", cell) for cell in cells)
    return {term.lower() for cell in without_links for term in cell.split(", ")}


def current_entries(path):
    entries = navigation.staff_menu(path, {}, lambda _: True).entries
    return [entry.label for entry in entries if entry.is_current]


def test_every_name_in_the_menu_is_a_term_of_the_glossary():
    labels = [section.label for section in navigation.SECTIONS] + [PAGES[n].label for n in TABS]
    names = {name for label in labels for name in label.lower().split(" and ")}
    terms = glossary_terms()
    plurals = {form for t in terms for form in (f"{t}s", f"{t}es", f"{t.removesuffix('y')}ies")}

    assert names - terms - plurals == set()


def test_title_of_a_page_is_its_name_in_the_menu(console):
    named = [PAGES[name] for name in TABS] + FOR_DIAGNOSIS
    titles = {
        page.label: re.findall(r"<h1>(.*?)</h1>", console.get(page.url).text) for page in named
    }

    assert {label: found for label, found in titles.items() if found != [label]} == {}


@pytest.mark.parametrize(
    ("entry", "tab"),
    [
        ("Replication", "Bandwidth"),
        ("Replication", "Links"),
        ("Replication", "Events"),
        ("Replication", "Grants"),
        ("Nodes", "Protection"),
        ("Nodes", "Running work"),
        ("Nodes", "Settings"),
        ("Access", "Audit log"),
    ],
)
def test_page_for_daily_work_is_a_tab_of_its_entry(console, entry, tab):
    urls = {one.label: one.url for one in console.get("/admin/").context["menu"].entries}
    tabs = console.get(urls[entry]).text.partition('id="section-tabs"')[2].partition("</nav>")[0]

    assert f">{tab}</a>" in tabs


def test_every_page_of_the_catalog_belongs_to_one_entry():
    pages = (*page_catalog.all_pages(), *page_catalog.ACTIONS)
    homeless = [page.label for page in pages if page.url and not current_entries(page.url)]

    assert homeless == ["API", "Manual", "All pages"]


def test_pages_for_diagnosis_are_listed_under_that_entry_only(console):
    listed = console.get(page_catalog.DIAGNOSIS.url).text

    assert {"Lanes", "Event log", "Registers"} < {page.label for page in FOR_DIAGNOSIS}
    for page in FOR_DIAGNOSIS:
        assert f'<a href="{page.url}">{page.label}</a>' in listed
        assert current_entries(page.url) == ["Diagnosis"], page.label


def test_menu_of_a_node_s_page_leads_to_the_pages_of_the_region(console):
    page = console.get("/admin/node/node-1/replication/peerlink/").text
    menu = "".join(re.findall(r'<nav [^>]*id="section(?:s|-tabs)".*?</nav>', page, re.DOTALL))

    assert 'href="/admin/replication/peerlink/" aria-current="page">Links<' in menu
    assert "/admin/node/" not in menu
