"""Finds pages of the manual for the search box of the admin (the web console).

The manual is the Markdown files in `docs/`, and its index is its table of contents. The search
looks at titles, headings and text, but only in the pages that the index lists for users. The pages
on internals and on design decisions are for maintainers, who reach them from the index.

Each typed word becomes a regular expression (`_pattern_of`). Throughout the module, `patterns` is
the list of these expressions, and "the words" are the typed words.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import PurePosixPath

from rs3gw.common.web.search import Hit, register_finder
from rs3gw.console.manual import manual_files, markdown_pages
from rs3gw.console.manual.markdown_pages import Section

# A shorter search text would match nearly every page.
TEXT_CHARS_MIN = 3
# Further words of a search are ignored, so that a pasted paragraph does not keep a node busy.
WORDS_MAX = 8
# The excerpt below a result has this many words, of which a few come before the first match.
EXCERPT_WORDS = 14
EXCERPT_WORDS_BEFORE = 4
# A typed word also finds its other forms: one of these endings is cut off, provided that at least
# three letters remain, and the remaining stem then matches with any of the endings or with none.
_ENDINGS = "ing|ed|es|e|s"
_ENDING_OF_WORD = re.compile(rf"(?<=\w{{3}})(?:{_ENDINGS})$", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class _Page:
    """A page that is searched. The heading of its first section is the page's title."""

    # Such as "docs/alerts.md".
    path: str
    # Where the index lists the page. The guide comes first, and the reference after it.
    position: int
    # What the index says about the page.
    summary: str
    sections: Sequence[Section]


# The admin's search shows the results of each registered finder as a group, the lowest `rank`
# first. `knows_members=True` also offers this finder to users who are only members of a team. That
# is safe, because the manual is the same for everybody.
@register_finder("Manual", icon="manual", rank=95, knows_members=True)
def find_in_manual(text: str) -> Iterator[Hit]:
    """Yield the best section of each page that has all words of `text`, the best page first.

    The product's messages refer to pages by path, such as `docs/alerts.md#rs3gwnodedown`. Such a
    path finds only the page that it names.
    """
    # `FOLDER` is "docs/", and `url_of` returns "" if there is no such page.
    url = manual_files.url_of(text) if text.startswith(manual_files.FOLDER) else ""
    if url:
        yield Hit(title=text, url=url)
        return
    if len(text) < TEXT_CHARS_MIN:
        return
    patterns = [_pattern_of(word) for word in text.split()[:WORDS_MAX]]
    hits_by_sort_key = {}
    for page in _searched_pages():
        if section := _best_section(page, patterns):
            hits_by_sort_key[_sort_key(page, section, patterns)] = _hit(page, section, patterns)
    for sort_key in sorted(hits_by_sort_key):
        yield hits_by_sort_key[sort_key]


@cache
def _searched_pages() -> Sequence[_Page]:
    """Read the pages for users, once in each process and only when somebody searches."""
    return [
        _Page(
            path=entry.path,
            position=position,
            summary=entry.summary,
            sections=markdown_pages.sections_of(manual_files.read(entry.path)),
        )
        for position, entry in enumerate(manual_files.index_entries())
        if entry.is_for_users and entry.path.startswith(manual_files.FOLDER)
    ]


def _pattern_of(word: str) -> re.Pattern[str]:
    """Return a pattern for the words that begin with a typed word, or are another form of it.

    So "band" finds "bandwidth", and "upgrading" finds "upgrade".
    """
    stem = _ENDING_OF_WORD.sub("", word)
    other_forms = rf"{re.escape(stem)}(?:{_ENDINGS})?\b"
    # The lookbehind means "not after a letter or digit". Unlike `\b`, it also matches after "_".
    return re.compile(rf"(?<![^\W_])(?:{re.escape(word)}|{other_forms})", re.IGNORECASE)


def _has_all(text: str, patterns: Sequence[re.Pattern[str]]) -> bool:
    return all(pattern.search(text) for pattern in patterns)


def _count_mentions(text: str, patterns: Sequence[re.Pattern[str]]) -> int:
    """Return how often the rarest of the typed words occurs in a text."""
    return min(len(pattern.findall(text)) for pattern in patterns)


def _best_section(page: _Page, patterns: Sequence[re.Pattern[str]]) -> Section | None:
    """Return the section to link to, or None if the page does not match.

    The first of these places that contains all the words decides:

    1. The page's title and file name. The result is the first section, the top of the page.
    2. A section's heading.
    3. The page's summary. The result is again the first section.
    4. A section's heading and text together.

    If several sections qualify, the section whose text mentions the words most often wins.
    """
    if _title_matches(page, patterns):
        return page.sections[0]
    sections_with_all_words = [
        section
        for section in page.sections
        if _has_all(f"{section.heading} {section.text}", patterns)
    ]
    has_matching_heading = any(
        _has_all(section.heading, patterns) for section in sections_with_all_words
    )
    if not has_matching_heading and _has_all(page.summary, patterns):
        return page.sections[0]
    # True sorts above False, so a match in the heading (2) beats a match in the text (4).
    return max(
        sections_with_all_words,
        key=lambda section: (
            _has_all(section.heading, patterns),
            _count_mentions(section.text, patterns),
        ),
        default=None,
    )


def _title_matches(page: _Page, patterns: Sequence[re.Pattern[str]]) -> bool:
    """Return whether the title of a page, or the name of its file, has all the typed words."""
    file_name = PurePosixPath(page.path).name.removesuffix(".md")
    return _has_all(f"{page.sections[0].heading} {file_name}", patterns)


def _sort_key(
    page: _Page, section: Section, patterns: Sequence[re.Pattern[str]]
) -> tuple[int, ...]:
    """Return the key by which results are sorted; the best match has the smallest key.

    The key's first number is the kind of match: 0 in the page's title, 1 in a heading or in the
    page's summary, and 2 in the text. Within kinds 0 and 1, pages are in the order of the index.
    Within kind 2, the section with the most mentions comes first. Each key ends with the page's
    position, so no two pages have the same key.
    """
    if _title_matches(page, patterns):
        return 0, page.position
    if _has_all(section.heading, patterns) or _has_all(page.summary, patterns):
        return 1, page.position
    return 2, -_count_mentions(section.text, patterns), page.position


def _hit(page: _Page, section: Section, patterns: Sequence[re.Pattern[str]]) -> Hit:
    """Return the result that links to a section, with an excerpt around the first typed word."""
    title, reference = page.sections[0].heading, page.path
    if section is not page.sections[0]:
        title, reference = f"{title}: {section.heading}", f"{reference}#{section.anchor}"
    return Hit(title=title, url=manual_files.url_of(reference), note=_excerpt(section, patterns[0]))


def _excerpt(section: Section, pattern: re.Pattern[str]) -> str:
    """Return a few words of a section around the first match, or else its first words."""
    words = section.text.split()
    position = next((index for index, word in enumerate(words) if pattern.search(word)), 0)
    start = max(0, position - EXCERPT_WORDS_BEFORE)
    end = start + EXCERPT_WORDS
    before = "… " if start else ""
    after = " …" if end < len(words) else ""
    return before + " ".join(words[start:end]) + after
