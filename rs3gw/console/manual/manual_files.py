"""Lists the files that the admin serves as the manual, and gives each file an address.

The admin is the web interface for operators. A file's *name* is its path in the source tree, such
as `docs/alerts.md` or `CHANGELOG.md`. Its *address* is the part of its URL after `/admin/docs/`,
which is the name without a leading `docs/`.

A request can only choose a file from this list. No part of an address is ever used as a path.
"""

import posixpath
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from urllib.parse import urlsplit

from rs3gw.common.installation import HOME, PACKAGES_FOLDER
from rs3gw.common.web.node_urls import ADMIN
from rs3gw.console.manual import manual_index

FOLDER = "docs/"
# The manual's front page and table of contents.
INDEX = "docs/README.md"
INDEX_URL = ADMIN + FOLDER
# The manual's files: the pages, their pictures, and the files that the pages tell a reader to open
# or copy. Source code is left out. The patterns are relative to `HOME`, which is the root of a
# checkout, or else the installed package, into which `pyproject.toml` puts these files.
_PATTERNS = (
    "docs/**/*.md",
    "docs/**/*.png",
    "docs/**/*.svg",
    "CHANGELOG.md",
    "SECURITY.md",
    "docker/env.example",
    "docker/grafana/dashboards/rs3gw.json",
    "docker/prometheus/alerts.yml",
    "docker/proxies/*",
)
# Further pages, which lie among the source code. These patterns are relative to `PACKAGES_FOLDER`,
# the folder that contains the packages `rs3gw`, `cluster` and `replication`.
_PATTERNS_IN_PACKAGES = ("cluster/**/README.md", "replication/**/README.md")


@cache
def files() -> Mapping[str, Path]:
    """Return the path of each file of the manual that this installation has, by its name."""
    return {
        path.relative_to(folder).as_posix(): path
        for folder, patterns in ((HOME, _PATTERNS), (PACKAGES_FOLDER, _PATTERNS_IN_PACKAGES))
        for pattern in patterns
        for path in sorted(folder.glob(pattern))
        if path.is_file()
    }


def read(name: str) -> str:
    """Return the text of a file that `files` lists."""
    return files()[name].read_text(encoding="utf-8")


@cache
def index_entries() -> Sequence[manual_index.Entry]:
    """Return the pages that `INDEX` lists and this installation has, in the order of `INDEX`."""
    return [entry for entry in manual_index.entries(read(INDEX)) if entry.path in files()]


def name_at(address: str) -> str | None:
    """Return the name of the file at an address below `/admin/docs/`, or None if there is none."""
    # The address does not show whether the name starts with `docs/`, so try both.
    return _file_or_index(FOLDER + address) or _file_or_index(address)


def url_of(reference: str) -> str:
    """Return the admin's URL for a file's name, such as `docs/alerts.md`; an anchor may follow.

    The result is "" if this installation does not have the file.
    """
    path, _, anchor = reference.partition("#")
    name = _file_or_index(path)
    if name is None:
        return ""
    url = INDEX_URL if name == INDEX else INDEX_URL + name.removeprefix(FOLDER)
    return f"{url}#{anchor}" if anchor else url


def url_of_link(link: str, *, on_page: str) -> str:
    """Return where a link in the Markdown of a page leads in the admin; "" if it leads nowhere.

    An http, https or mailto link is returned unchanged. Any other link with a scheme or a host
    gives "", and so does a link to a file that is not part of the manual.

    Args:
        link: The link's target as the Markdown has it.
        on_page: The name of the page that contains the link. A relative link starts from there.
    """
    parts = urlsplit(link)
    if parts.scheme or parts.netloc:
        return link if parts.scheme in ("http", "https", "mailto") else ""
    if parts.path:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(on_page), parts.path))
    else:
        # The link is only an anchor on the same page.
        target = on_page
    return url_of(f"{target}#{parts.fragment}")


def _file_or_index(path: str) -> str | None:
    """Return the name of the manual's file at `path`, or None if there is none.

    A folder stands for its README.md, as on GitHub.
    """
    candidates = (path, posixpath.join(path, "README.md"))
    return next((name for name in candidates if name in files()), None)
