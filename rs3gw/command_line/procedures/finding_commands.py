"""Commands that search a bucket and show what takes its space."""

import sys
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import for_people, invocation, printing
from rs3gw.command_line.declaring import option, procedure
from rs3gw.common import terminal

_PREFIX = option("--prefix", "Only keys with this prefix, such as a folder.")


@procedure(
    "buckets find",
    click.Argument(["name"]),
    click.Argument(["contains"], default=""),
    _PREFIX,
    option("--size-min", "Such as 100MiB.", metavar="SIZE"),
    option("--size-max", "Such as 1GiB.", metavar="SIZE"),
    option("--modified-after", "Such as 2027-03-31 or '3 days ago'.", metavar="TIME"),
    option("--modified-before", "The end of that period.", metavar="TIME"),
    click.Option(["--limit"], type=click.IntRange(1, 10**9), help="Stop after so many matches."),
)
def find_objects(name: str, limit: int | None, **given: str) -> None:
    """Find objects by a part of the name, size and date."""
    query = {field: text for field, text in given.items() if text}
    matches = islice(_matches(f"/api/buckets/{quote(name, safe='')}/objects/", query), limit)
    if invocation.is_json():
        invocation.show(list(matches), printing.field_lines)
        return
    is_empty = True
    for match in matches:
        click.echo(_match_line(match))
        is_empty = False
    if is_empty:
        click.echo("No object matches.", err=True)


def _matches(path: str, query: Mapping[str, str]) -> Iterator[Any]:
    api, searched = invocation.api(), 0
    while True:
        page = api.send("GET", path, query=query)
        _show_progress("")
        yield from page["objects"]
        if not page["is_truncated"]:
            return
        searched += page["searched_count"]
        _show_progress(f"{searched:,} objects searched. Ctrl-C stops.")
        query = {**query, "start_after": page["next_start_after"]}


def _match_line(match: Mapping[str, Any]) -> str:
    at, size, key = match["last_modified"], match["size_bytes"], printing.format_cell(match["key"])
    if terminal.is_terminal():
        return f"{for_people.cell('at', at)}  {for_people.cell('bytes', size):>10}  {key}"
    return f"{at}\t{size}\t{key}"


@procedure("buckets space", click.Argument(["name"]), _PREFIX)
def show_space(name: str, prefix: str) -> None:
    """Show what takes the space of a bucket or folder."""
    api, path = invocation.api(), f"/api/buckets/{quote(name, safe='')}/space/"
    report = api.send("GET", path, query={"prefix": prefix})
    while not report["is_complete"]:
        _show_progress(f"{report['counted_versions']:,} versions counted. Ctrl-C stops.")
        report = api.send("POST", f"{path}next/", body={"cursor": report["cursor"]})
    _show_progress("")
    invocation.show(report, printing.field_lines, _space_lines)


def _space_lines(report: Mapping[str, Any]) -> Iterator[str]:
    uploads = report["open_uploads"] or {"is_complete": True, "largest": []}
    totals = (
        "total.object_count total.size_bytes old_versions=total.old_version_count "
        "in_old_versions=total.old_version_bytes delete_markers=total.delete_marker_count "
        "open_uploads=open_uploads.count in_open_uploads=open_uploads.size_bytes"
    )
    yield from for_people.details(report, totals.split())
    if not uploads["is_complete"]:
        yield "There may be more open uploads: a node did not report all of its own."
    for title, rows, fields in (
        ("Largest folders", report["largest_folders"], "object_count old=old_version_bytes"),
        ("Largest objects", report["largest_objects"], ""),
        ("Most space in old versions", report["largest_old_versions"], "version_count"),
        ("Largest open uploads", uploads["largest"], "started=initiated_at"),
    ):
        if rows:
            yield from ("", f"{title}:")
            yield from for_people.table(rows, ["key", "size_bytes", *fields.split()])


def _show_progress(text: str) -> None:
    if sys.stderr.isatty():
        click.echo(f"\r{text:<60}\r", err=True, nl=False)


COMMANDS = (find_objects, show_space)
