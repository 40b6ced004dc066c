"""Reads the manual's navigation from docs/README.md, the one place that orders the pages.

The navigation has three levels: tabs, groups within a tab, and pages. In that file, a `##` heading
starts a tab, a `###` heading starts a group, and each list item that begins with a link is a page.

The web admin and the manual's own website both use this module. The website is built in an
environment without Django, so the module may import only the standard library.
"""

import posixpath
import re
from dataclasses import dataclass

# Matches a list item such as `- [Title](guide/page.md): summary`, and captures the title, the
# link's target and the summary. A link with a `#` points into a page, and does not match.
ENTRY = re.compile(r"- \[([^]]+)\]\(([^)#]+)\):? *(.*)")
# A search of the manual leaves out the pages of this tab, which are not meant for users.
TAB_FOR_MAINTAINERS = "Internals"


@dataclass(frozen=True)
class Entry:
    """One page in the navigation. Its path is relative to the root of the repository."""

    tab: str
    # This is "" for a page that comes before the first group of its tab.
    group: str
    title: str
    path: str
    # The text that follows the link, and says what the page covers.
    summary: str

    @property
    def is_for_users(self) -> bool:
        """Whether the page is meant for users, and not only for the project's maintainers."""
        return self.tab != TAB_FOR_MAINTAINERS


def entries(index_text: str) -> list[Entry]:
    """Return the pages that the text of docs/README.md lists, in their order."""
    pages = []
    tab = group = ""
    for line in index_text.splitlines():
        if line.startswith("## "):
            tab, group = line.removeprefix("## "), ""
        elif line.startswith("### "):
            group = line.removeprefix("### ")
        elif link := ENTRY.match(line):
            title, target, summary = link.groups()
            # A link is relative to docs/, and may leave that directory with "../".
            path = posixpath.normpath(f"docs/{target}")
            pages.append(Entry(tab, group, title, path, summary))
    return pages
