"""Commands that show what the backups of a region have, and restore objects from them."""

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import quote

import click

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import flag, option, procedure
from rs3gw.command_line.for_people import cell
from rs3gw.command_line.printing import format_cell
from rs3gw.common import clock
from rs3gw.common.units import format_bytes

PATH = "/api/backups"
Answer = Mapping[str, Any]
_PLACE = (click.Argument(["bucket"]), click.Argument(["path"], default=""))


@procedure(
    "backup contents",
    click.Argument(["bucket"], default=""),
    click.Argument(["prefix"], default=""),
    option("--backup", "A name from `backup list`; default the newest."),
    flag("--recursive", "Also list what the folders hold."),
)
def contents(**query: Any) -> None:
    """List the buckets of a backup, or the objects in one."""
    page = whole = _read_through("contents", query)
    invocation.tell([f"{page['backup']}, made {cell('at', page['made_at'])}"])
    lists = ("folders", "objects") if query["bucket"] else ("buckets",)
    if not any(page[name] for name in lists):
        invocation.tell(["It has nothing here. `rs3gw backup find` searches all backups."])
    lines = _object_lines if query["bucket"] else _bucket_lines
    invocation.tell(lines(page))
    while after := page["next_start_after"]:
        page = _read_through("contents", query | {"backup": page["backup"], "start_after": after})
        invocation.tell(lines(page))
        for name in lists if invocation.is_json() else ():
            whole[name] += page[name]
    if invocation.is_json():
        invocation.show(whole | {"next_start_after": ""}, lines)


@procedure("backup find", *_PLACE)
def find(**query: str) -> None:
    """Show which backups have a bucket, folder or object."""
    found = _read_through("find", query)
    invocation.show(found, _found_lines)
    if not any(one["object_count"] for one in found["backups"]):
        raise RemoteError("It was not found. `rs3gw backup contents` lists what a backup has.")


@procedure(
    "backup restore-objects",
    *_PLACE,
    option("--backup", "A name from `backup find`; default the newest that has the path."),
    flag("--overwrite", "Also replace objects that have changed."),
    flag("--no-wait", "Do not wait for the job."),
)
def restore_objects(*, no_wait: bool, **order: Any) -> None:
    """Bring a bucket, folder or object back from a backup."""
    _read_through(
        "find", {"until_found": True} | {n: order[n] for n in ("bucket", "path", "backup")}
    )
    job = invocation.api().send("POST", f"{PATH}/restore-objects", body=order)
    if no_wait:
        invocation.show(job, lambda _: ["The job has started. `rs3gw jobs` shows its progress."])
        return
    invocation.progress(["The job has started. It goes on after Ctrl-C; see `rs3gw jobs`."])
    states = invocation.follow(f"/api/jobs/{quote(job['name'], safe='')}/")
    job = next(one for one in states if one["state"] not in ("waiting", "running"))
    invocation.show(job, _job_lines)
    if job["outcome"] not in ("complete", "nothing_done"):
        raise RemoteError(f"The restore is {job['outcome'] or job['state']}.")


def _read_through(operation: str, query: Answer) -> dict[str, Any]:
    """Repeat a request until the node has read all that it needs."""
    percent, moved_at = 0, clock.monotonic()
    while clock.monotonic() - moved_at < invocation.STALL_SECONDS:
        answer = invocation.api().send("GET", f"{PATH}/{operation}", query=query)
        if answer["percent"] == 100:
            return dict(answer)
        if answer["percent"] > percent:
            percent, moved_at = answer["percent"], clock.monotonic()
            click.echo(f"Reading the backups: {percent} %", err=True)
    raise RemoteError("Reading the backups makes no progress. Check their destination.")


def _bucket_lines(page: Answer) -> Iterator[str]:
    for one in page["buckets"]:
        state = "deleted" if one["is_deleted"] else "exists"
        yield _line(one, state, f"{one['name']} of {one['owner']}, {_count(one)}")


def _object_lines(page: Answer) -> Iterator[str]:
    yield from (f"{'':>10}  {'folder':<9}  {format_cell(name)}" for name in page["folders"])
    yield from (_line(one, one["now"], format_cell(one["key"])) for one in page["objects"])


def _line(one: Answer, state: str, name: str) -> str:
    problem = one["problem"] and f"  Not restorable: {one['problem']}"
    return f"{format_bytes(one['size_bytes']):>10}  {state:<9}  {name}{problem}"


def _count(one: Answer) -> str:
    count = one["object_count"]
    return "1 object" if count == 1 else f"{count:,} objects"


def _found_lines(found: Answer) -> Iterator[str]:
    for one in found["backups"]:
        amount = f"{_count(one)}, {format_bytes(one['size_bytes'])}"
        yield f"{one['backup']}  {one['problem'] or amount}"


def _job_lines(job: Answer) -> Iterator[str]:
    yield f"Objects restored: {job['sent_objects']:,}. {job['explanation']}"
    yield from (f"  {format_cell(one['key'])}: {one['cause']}" for one in job["sample"])


COMMANDS = (contents, find, restore_objects)
