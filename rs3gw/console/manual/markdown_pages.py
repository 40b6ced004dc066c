"""Turns the manual's Markdown into HTML for the web admin, and into plain text for searching.

The admin's content security policy refuses inline styles and scripts, so the output has none. Raw
HTML in the Markdown is escaped and shown as text, and HTML comments are left out.

The library markdown-it parses a page into a flat list of tokens. A token of the type "inline" has
the contents of a paragraph, heading or table cell as its `children`. A heading is three tokens: its
opening tag, its inline contents and its closing tag.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from django.utils.safestring import SafeString

if TYPE_CHECKING:
    from markdown_it import MarkdownIt
    from markdown_it.token import Token

# Takes the target of a link or picture as the Markdown has it, and returns the URL to use in the
# admin; "" if there is nothing to link to.
ResolveLink = Callable[[str], str]

_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
_NOT_IN_ANCHORS = re.compile(r"[^\w\- ]")


@dataclass(frozen=True, slots=True)
class Section:
    """A heading and the plain text up to the next heading. The page's title has the level 1."""

    level: int
    heading: str
    anchor: str
    text: str


def anchor_of(heading: str) -> str:
    """Return the anchor that GitHub gives to the first heading of a page with this text."""
    return _NOT_IN_ANCHORS.sub("", heading.lower()).replace(" ", "-")


def sections_of(markdown: str) -> list[Section]:
    """Return the sections of a page in order. Text before the first heading is left out."""
    return [section for _, section in _split_at_headings(_parser().parse(markdown))]


def render_page(markdown: str, resolve_link: ResolveLink) -> tuple[SafeString, list[Section]]:
    """Return the HTML of a page, and the list of its sections.

    The HTML lacks the page's title, because the admin's template shows the title itself.
    """
    parser = _parser()
    tokens = parser.parse(markdown)
    sections = []
    for heading_open, section in _split_at_headings(tokens):
        heading_open.attrSet("id", section.anchor)
        sections.append(section)
    if tokens and tokens[0].tag == "h1":
        # Leave out the three tokens of the title.
        tokens = tokens[3:]
    return _render(parser, tokens, resolve_link), sections


def render_sentences(markdown: str, resolve_link: ResolveLink) -> SafeString:
    """Return the HTML of inline Markdown (no paragraphs), such as the text of a table cell."""
    parser = _parser()
    return _render(parser, parser.parseInline(markdown), resolve_link)


@cache
def _parser() -> MarkdownIt:
    """Return the Markdown parser, which all threads share."""
    # The library is imported here, so that a node loads it only when somebody reads the manual.
    from markdown_it import MarkdownIt

    parser = MarkdownIt("commonmark").enable(["table", "strikethrough"])
    # A parser compiles its rules at their first use, which is not safe in several threads at once.
    # So use it once before it is shared.
    parser.render("*Compile the rules.*")
    return parser


def _split_at_headings(tokens: Sequence[Token]) -> Iterator[tuple[Token, Section]]:
    """Yield the opening token and the `Section` of each heading.

    The anchors are those that GitHub makes, so the manual's links work there and in the admin.
    """
    starts = [index for index, token in enumerate(tokens) if token.type == "heading_open"]
    uses: Counter[str] = Counter()
    ends = [*starts[1:], len(tokens)]
    # On a page without headings, `starts` is empty although `ends` is not.
    for start, end in zip(starts, ends, strict=False):
        heading_open, heading_inline, _heading_close, *contents = tokens[start:end]
        heading = _plain_text(heading_inline)
        slug = anchor_of(heading)
        # GitHub numbers repeated headings: "usage", "usage-1", "usage-2".
        anchor = f"{slug}-{uses[slug]}" if uses[slug] else slug
        uses[slug] += 1
        words = " ".join(map(_plain_text, contents)).split()
        text = " ".join(words)
        level = int(heading_open.tag.removeprefix("h"))
        yield heading_open, Section(level, heading, anchor, text)


def _plain_text(token: Token) -> str:
    """Return the text of a token and its children, without any markup."""
    if token.type == "inline":
        return "".join(map(_plain_text, token.children or ()))
    if token.type in ("softbreak", "hardbreak"):
        return " "
    if token.type in ("text", "code_inline", "code_block", "fence"):
        return token.content
    return ""


def _render(parser: MarkdownIt, tokens: Sequence[Token], resolve: ResolveLink) -> SafeString:
    """Return the HTML of parsed Markdown, with raw HTML escaped and links resolved.

    The tokens are changed in place.
    """
    for token in tokens:
        _make_harmless(token)
        if token.children:
            for child in token.children:
                _make_harmless(child)
            token.children = list(_with_resolved_links(token.children, resolve))
    html = parser.renderer.render(tokens, parser.options, {})
    # Tables and code scroll sideways on a narrow screen, and `tabindex` lets a keyboard scroll
    # them. These tags can only come from the renderer, because it escapes all text.
    html = html.replace("<table>", '<div class="scroll" tabindex="0"><table class="plain">')
    html = html.replace("</table>", "</table></div>")
    return SafeString(html.replace("<pre>", '<pre tabindex="0">'))


def _make_harmless(token: Token) -> None:
    """Remove raw HTML and inline styles from a token.

    Raw HTML becomes text, without its comments. The alignment of a table cell becomes a CSS class.
    """
    if token.type in ("html_block", "html_inline"):
        token.type = "text"
        token.content = _COMMENT.sub("", token.content)
    # The parser gives the cells of an aligned column a style such as "text-align:right".
    if style := token.attrs.pop("style", None):
        token.attrSet("class", str(style).replace("text-align:", "align-"))


def _with_resolved_links(tokens: Sequence[Token], resolve: ResolveLink) -> Iterator[Token]:
    """Yield the tokens of a paragraph, with each link's and picture's URL replaced by `resolve`.

    A link for which `resolve` finds no URL is reduced to its text. A picture that this server does
    not serve itself is dropped.
    """
    # Whether the link that was opened last has an address. Links cannot be nested.
    has_target = True
    for token in tokens:
        if token.type == "link_open":
            url = resolve(str(token.attrs["href"]))
            token.attrSet("href", url)
            has_target = bool(url)
            if has_target:
                yield token
        elif token.type == "link_close":
            if has_target:
                yield token
        elif token.type == "image":
            url = resolve(str(token.attrs["src"]))
            token.attrSet("src", url)
            # The content security policy allows only the node's own pictures.
            if url.startswith("/"):
                yield token
        else:
            yield token
