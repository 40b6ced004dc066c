"""Reads the manual's navigation from docs/README.md, the one place that orders the pages.

A heading of the second level is a tab, a heading of the third level is a group in that tab, and
the link with which an item of a list begins is a page of that group.

The admin and the manual's site both use this module. The site is built in an environment without
Django, so the module may import only the standard library.
"""

import posixpath
import re
from dataclasses import dataclass

# Matches a list item such as `- [Title](guide/page.md): summary`.
ENTRY = re.compile(r"- \[([^]]+)\]\(([^)#]+)\):? *(.*)")
# The searches leave out the pages of this tab, so that they stay out of a user's way.
TAB_FOR_MAINTAINERS = "Internals"


@dataclass(frozen=True)
class Entry:
    """One page in the navigation. Its path is relative to the root of the repository."""

    tab: str
    group: str
    title: str
    path: str
    # The text that follows the link, and says what the page covers.
    summary: str

    @property
    def is_for_users(self) -> bool:
        return self.tab != TAB_FOR_MAINTAINERS


def entries(index_text: str) -> list[Entry]:
    """Return the pages that the manual's index lists, in their order."""
    found = []
    tab = group = ""
    for line in index_text.splitlines():
        if line.startswith("## "):
            tab, group = line.removeprefix("## "), ""
        elif line.startswith("### "):
            group = line.removeprefix("### ")
        elif link := ENTRY.match(line):
            title, target, summary = link.groups()
            found.append(Entry(tab, group, title, posixpath.normpath(f"docs/{target}"), summary))
    return found
