"""Prepare the repository's Markdown for the site's generator.

The files are written for GitHub: they link to files outside docs/, and their lists follow
CommonMark. The generator reads one folder, in the dialect of Python-Markdown. So it gets a copy.
"""

import os
import re
import shutil
from pathlib import Path

import mdformat

ROOT = Path(__file__).resolve().parents[3]
MANUAL = ROOT / "docs"
PACKAGES = ("rs3gw", "cluster", "replication")
# The site's folder for everything that lies outside docs/ in the repository.
OUTSIDE = Path("repository")
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"
# Code is matched first, so that text in it which looks like a link stays as it is.
CODE_OR_LINK = re.compile(
    r"(?P<ticks>`+).*?(?P=ticks)|(?P<opening>\]\(|\bsrc=\"|\bsrcset=\")(?P<target>[^)\"\s]+)",
    re.DOTALL,
)


class BrokenLinkError(Exception):
    """A page links to a file that the repository does not have."""


def documents() -> list[Path]:
    """Return the Markdown files that become pages of the site."""
    in_packages = [path for package in PACKAGES for path in (ROOT / package).rglob("*.md")]
    return sorted([*ROOT.glob("*.md"), *MANUAL.rglob("*.md"), *in_packages])


def place_of(path: Path) -> Path:
    """Return where a file of the repository lies among the site's pages."""
    if path.is_relative_to(MANUAL):
        return path.relative_to(MANUAL)
    return OUTSIDE / path.relative_to(ROOT)


class PageWriter:
    """Writes the pages into `folder`, and makes their links to source files lead somewhere.

    `source_url` is the address under which the repository's files can be browsed. Without one,
    each linked source file gets a page that shows it, and each linked folder a list of its files.
    """

    def __init__(self, folder: Path, source_url: str) -> None:
        self._folder = folder
        self._source_url = source_url.rstrip("/")
        self._documents = set(documents())

    def write_all(self, searched: set[Path]) -> None:
        """Write every page and picture. The search finds only the documents in `searched`."""
        shutil.copytree(MANUAL, self._folder, ignore=shutil.ignore_patterns("*.md"))
        for document in sorted(self._documents):
            text = mdformat.text(self._with_site_links(document), extensions={"gfm", "mkdocs"})
            self._write(place_of(document), text if document in searched else NOT_SEARCHED + text)

    def _with_site_links(self, document: Path) -> str:
        def replace(match: re.Match[str]) -> str:
            if match["ticks"]:
                return match[0]
            return match["opening"] + self._site_link(document, match["target"])

        return CODE_OR_LINK.sub(replace, document.read_text(encoding="utf-8"))

    def _site_link(self, document: Path, link: str) -> str:
        name, hash_sign, anchor = link.partition("#")
        if not name or ":" in name:
            return link
        target = (document.parent / name).resolve()
        if not target.exists():
            raise BrokenLinkError(f"{document.relative_to(ROOT)} links to {link}, which is missing")
        if target / "README.md" in self._documents:
            target = target / "README.md"
        if target in self._documents or (target.is_file() and target.is_relative_to(MANUAL)):
            place = place_of(target)
        elif self._source_url:
            return f"{self._source_url}/{target.relative_to(ROOT)}{hash_sign}{anchor}"
        else:
            place, hash_sign, anchor = self._write_source_page(target), "", ""
        return os.path.relpath(place, place_of(document).parent) + hash_sign + anchor

    def _write_source_page(self, source: Path) -> Path:
        """Write the page that shows a source file or lists a folder, and return its place."""
        name = source.relative_to(ROOT)
        if source.is_dir():
            files = sorted(path.name for path in source.iterdir() if path.name != "__pycache__")
            body = "This folder of the repository has:\n\n" + "\n".join(f"- `{x}`" for x in files)
        else:
            text = source.read_text(encoding="utf-8")
            body = f"``````{source.suffix.removeprefix('.')}\n{text}\n``````"
        # The generator skips files and folders whose names begin with a dot.
        place = OUTSIDE.joinpath(*(part.lstrip(".") for part in f"{name}.md".split("/")))
        self._write(place, f"{NOT_SEARCHED}# `{name}`\n\n{body}\n")
        return place

    def _write(self, place: Path, text: str) -> None:
        path = self._folder / place
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
