"""Invisible characters in untrusted text are made visible."""

import re

import pytest

from rs3gw.console.visible_text import mark_invisible_characters


@pytest.mark.parametrize(
    ("text", "seen"),
    [
        ("plain name.txt", "plain name.txt"),
        (" a  b ", "[·]a [·]b[·]"),
        ("a\r\n\x00", "a[\\r][\\n][U+0000]"),
        ("fdp\u202eexe\u00a0", "fdp[U+202E]exe[U+00A0]"),
        ("größe 👨\u200d👩", "größe 👨\u200d👩"),
        ("<b>&", "&lt;b&gt;&amp;"),
        ("", ""),
    ],
)
def test_invisible_characters_are_marked(text, seen):
    html = mark_invisible_characters(text)
    assert html.startswith("<bdi>") and html.endswith("</bdi>")
    marked = re.sub(r'<mark class="odd" title="[^"]*">([^<]*)</mark>', r"[\1]", html[5:-6])
    assert marked == seen
