"""Build the manual's site with Zensical. A broken link or anchor fails the build.

`make site` runs this in .venv-site.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
from itertools import groupby
from pathlib import Path

from rs3gw.console.manual import manual_index
from tests.tools.manual_site.pages import MANUAL, ROOT, BrokenLinkError, PageWriter, place_of

HERE = Path(__file__).parent
INDEX = MANUAL / "README.md"


def navigation_settings(entries: list[manual_index.Entry]) -> str:
    """Return the navigation as TOML, to be appended to Zensical's settings."""
    lines = ["[[project.nav]]", 'Start = "README.md"']
    for tab, of_tab in groupby(entries, key=lambda entry: entry.tab):
        lines += ["[[project.nav]]", f"{json.dumps(tab)} = ["]
        for group, of_group in groupby(of_tab, key=lambda entry: entry.group):
            pages = ", ".join(
                f'{{ {json.dumps(entry.title)} = "{place_of(ROOT / entry.path)}" }}'
                for entry in of_group
            )
            lines.append(f"{{ {json.dumps(group)} = [{pages}] }},")
        lines.append("]")
    return "\n".join(lines) + "\n"


def build(folder: Path, source_url: str, site_url: str) -> int:
    """Build the site into `folder`/html, and return the generator's exit status."""
    for earlier in ("pages", "html"):
        shutil.rmtree(folder / earlier, ignore_errors=True)
    entries = manual_index.entries(INDEX.read_text(encoding="utf-8"))
    # Zensical cannot rank a page lower, so the pages for maintainers are left out of the search.
    for_users = {ROOT / entry.path for entry in entries if entry.is_for_users}
    PageWriter(folder / "pages", source_url).write_all(searched={INDEX, *for_users})
    shutil.copy(HERE / "site.css", folder / "pages")

    settings = (HERE / "zensical.toml").read_text(encoding="utf-8")
    if site_url:
        settings = settings.replace("[project]", f"[project]\nsite_url = {json.dumps(site_url)}")
    settings += navigation_settings(entries)
    (folder / "zensical.toml").write_text(settings, encoding="utf-8")
    command = [sys.executable, "-m", "zensical", "build", "--clean", "--strict"]
    return subprocess.run(command, cwd=folder, check=False).returncode


def main() -> int:
    """Build the site as the command line asks, and say how to view it."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--folder", type=Path, default=ROOT / ".site", help="where to build")
    parser.add_argument("--source-url", default="", help="where the repository's files are shown")
    parser.add_argument("--site-url", default="", help="where the site will be published")
    options = parser.parse_args()
    try:
        status = build(options.folder, options.source_url, options.site_url)
    except BrokenLinkError as error:
        sys.exit(str(error))
    if status == 0:
        html = os.path.relpath(options.folder / "html")
        server = f"python3 -m http.server 8080 --bind 127.0.0.1 --directory {html}"
        sys.stdout.write(f"To view the site, run: {server}\nThen open http://127.0.0.1:8080/\n")
    return status


if __name__ == "__main__":
    sys.exit(main())
