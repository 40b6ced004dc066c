"""Tests of the manual's site.

Its search finds the right page, it fits a phone, it asks no other host for anything, and a broken
link fails its build.
"""

import json
import os
import re
import shutil
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from tests.browser.page_setup import TIMEOUT_MS
from tests.helpers.source_files import ROOT

BUILD = [ROOT / ".venv-site/bin/python", "-m", "tests.tools.manual_site"]
TERMINAL_COLOUR = re.compile(r"\x1b\[[0-9;]*m")


@pytest.fixture(scope="module")
def site_folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    subprocess.run([*BUILD, "--folder", folder], cwd=ROOT, check=True)
    return folder / "html"


@pytest.fixture(scope="module")
def site_url(site_folder):
    handler = partial(SimpleHTTPRequestHandler, directory=site_folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def page(chromium, site_url):
    """The site's first page. The test fails if the browser asks another host for anything."""
    hosts = set()
    with chromium.new_context(base_url=site_url, reduced_motion="reduce") as context:
        context.set_default_timeout(TIMEOUT_MS)
        context.on("request", lambda request: hosts.add(urlsplit(request.url).hostname))
        page = context.new_page()
        page.goto("/")
        yield page
    assert hosts - {None} == {"127.0.0.1"}


@pytest.mark.parametrize(
    ("words", "right_page"),
    [
        ("dead disk", "guide/protection.html"),
        ("dead disk", "reference/dead-disk.html"),
        ("bandwidth", "reference/bandwidth.html"),
        ("upgrade", "guide/upgrading.html"),
    ],
)
def test_search_shows_the_right_page_first_or_second(page, words, right_page):
    page.locator(".md-search__button").click()
    page.get_by_role("combobox").fill(words)
    results = page.locator("ol a[href*='.html']")
    expect(results.nth(1)).to_be_visible()

    first_two = [urlsplit(results.nth(n).get_attribute("href")).path for n in range(2)]
    assert f"/{right_page}" in first_two


def test_search_leaves_out_internals_and_decisions(site_folder):
    index = json.loads((site_folder / "search.json").read_text())
    folders = {item["location"].partition("/")[0] for item in index["items"]}
    assert {"guide", "reference"} <= folders
    assert not {"internals", "decisions"} & folders


def test_first_page_leads_to_the_quick_start(page):
    page.get_by_role("link", name="install rs3gw").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("Install")


def test_pages_fit_a_phone(page):
    page.set_viewport_size({"width": 390, "height": 800})
    for path in ("/", "/guide/install.html", "/reference/settings.html", "/repository/"):
        page.goto(path)
        # The theme keeps room for a scroll bar, so a page can be narrower than the window.
        assert page.evaluate("document.documentElement.scrollWidth") <= 390, path


def build_small_manual(repository, link):
    """Build a manual of two pages, of which one has `link`, and return the finished process."""
    # The tool builds the manual of the repository in which it lies, so a copy of it runs here.
    shutil.copytree(ROOT / "tests/tools/manual_site", repository / "tests/tools/manual_site")
    (repository / "tests/__init__.py").touch()
    manual = repository / "docs"
    manual.mkdir()
    (manual / "README.md").write_text("# Index\n\n## Guide\n\n### Begin\n\n- [Page](page.md)\n")
    (manual / "page.md").write_text(f"# Page\n\nSee [this]({link}).\n")
    finds_rs3gw = os.environ | {"PYTHONPATH": str(ROOT)}
    return subprocess.run(
        BUILD, cwd=repository, env=finds_rs3gw, capture_output=True, text=True, check=False
    )


def test_link_to_an_existing_anchor_passes_the_build(tmp_path):
    build = build_small_manual(tmp_path, "README.md#guide")
    assert build.returncode == 0, build.stderr


@pytest.mark.parametrize("link", ["missing.md", "README.md#missing", "#missing", "../missing.py"])
def test_broken_link_fails_the_build_and_is_named(tmp_path, link):
    build = build_small_manual(tmp_path, link)
    assert build.returncode != 0
    assert link in TERMINAL_COLOUR.sub("", build.stderr)
