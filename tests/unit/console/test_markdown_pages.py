"""The manual's Markdown becomes HTML that is harmless and has no dead links."""

from functools import partial

import pytest

from rs3gw.common import installation
from rs3gw.console.manual import manual_files, markdown_pages


def html_of(markdown):
    resolve_link = partial(manual_files.url_of_link, on_page="docs/guide/install.md")
    return markdown_pages.render_page(markdown, resolve_link)[0].strip()


def test_headings_get_the_anchors_that_github_gives_them():
    page = '# Keys (SSE-KMS)\n## What `--repair` does\n## "Why?"\n## Why\n```\n# no heading\n```'

    anchors = [section.anchor for section in markdown_pages.sections_of(page)]

    assert anchors == ["keys-sse-kms", "what---repair-does", "why", "why-1"]


def test_raw_html_is_shown_as_text_and_comments_are_left_out():
    html = html_of(
        '<!-- a -->\n\n<script>go()</script>\n\nA <b onclick="go()">b<!-- c --> `<!-- d -->`'
    )

    assert html.startswith("&lt;script&gt;go()&lt;/script&gt;")
    assert "<p>A &lt;b onclick=&quot;go()&quot;&gt;b <code>&lt;!-- d --&gt;</code></p>" in html


def test_table_scrolls_and_is_aligned_without_a_style_attribute():
    html = html_of("| n |\n|--:|\n| 1 |\n<!-- end -->")

    assert html.startswith('<div class="scroll" tabindex="0"><table')
    assert html.endswith("</table></div>")
    assert '<td class="align-right">1</td>' in html


@pytest.mark.parametrize(
    ("markdown", "expected"),
    [
        ("[a](nodes.md#b)", '<a href="/admin/docs/guide/nodes.md#b">a</a>'),
        ("[a](#b)", '<a href="/admin/docs/guide/install.md#b">a</a>'),
        ("[a](../README.md)", '<a href="/admin/docs/">a</a>'),
        ("[a](../../CHANGELOG.md)", '<a href="/admin/docs/CHANGELOG.md">a</a>'),
        ("[a](https://example.com/b)", '<a href="https://example.com/b">a</a>'),
        ("[`a`](../../rs3gw/celery.py)", "<code>a</code>"),
        ("[a](//example.com/b)", "a"),
        ("![a](../mirror.svg)", '<img src="/admin/docs/mirror.svg" alt="a" />'),
        ("a![b](../screenshots/absent.png)", "a"),
        ("a![b](https://example.com/b.png)", "a"),
    ],
)
def test_link_leads_to_a_file_of_the_installation_or_becomes_text(markdown, expected):
    assert html_of(markdown) == f"<p>{expected}</p>"


def test_installed_command_names_a_page_by_its_full_path(monkeypatch):
    message = "/mnt/docs/alerts.md and docs/own.md are lost: see docs/guide/disasters.md."
    assert installation.with_manual_paths(message) == message

    monkeypatch.setattr(installation, "IS_INSTALLED", True)

    assert installation.with_manual_paths(message) == message.replace(
        "see ", f"see {installation.HOME}/"
    )
