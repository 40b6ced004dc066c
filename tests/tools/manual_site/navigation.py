"""Read the site's navigation from docs/README.md, the one place that orders the pages.

A heading of the second level is a tab, a heading of the third level is a group in that tab, and
the link with which an item of a list begins is a page of that group.
"""

import posixpath
import re
from dataclasses import dataclass

ENTRY = re.compile(r"- \[([^]]+)\]\(([^)#]+)\)")


@dataclass(frozen=True)
class Entry:
    """One page in the navigation. Its path is relative to the root of the repository."""

    tab: str
    group: str
    title: str
    path: str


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
            found.append(Entry(tab, group, link[1], posixpath.normpath(f"docs/{link[2]}")))
    return found
