"""Commands that schedule, start, stop and show the backups of a region."""

import secrets
import signal
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from typing import Any, BinaryIO

import click

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import flag, option, procedure
from rs3gw.command_line.for_people import cell
from rs3gw.common import clock, terminal
from rs3gw.common.units import format_bytes, format_duration, format_exact_duration

PATH = "/api/backups"
RUNNING = ("writing", "checking")
START_SECONDS_MAX = 180
Backups = Mapping[str, Any]
_FIELDS = {
    "every": "interval_seconds",
    "at": "start_time",
    "limit": "limit_bytes_per_second",
    "read_back": "monthly_read_back_bytes",
}
_NAME = option("--name", "The schedule, if there are several.", default="default")
_CHOICE = (option("--name", "Only this schedule."), option("--node", "Only this node."))
_NO_WAIT = flag("--no-wait", "Do not wait for the backups.")


@procedure(
    "backup schedule",
    click.Argument(["destination"], default=""),
    option("--every", "The interval, such as 6h; default 1d."),
    option("--at", "The time of day in UTC from which it counts; default 02:00."),
    option("--keep", "How many of the newest backups to keep; default 7."),
    option("--keep-days", "Also keep one of each day, for so many days."),
    option("--keep-weeks", "Also keep one of each week."),
    option("--keep-months", "Also keep one of each month."),
    option("--limit", "The bandwidth for sending, such as 20MB/s; 0 for no limit."),
    option("--read-back", "What checks may download in a month; default 1GiB."),
    option("--scope", "region (default), or node for a full file of each node."),
    option("--contents", "everything (default), index or settings."),
    click.Option(["--key-file"], type=click.File("rb"), help="Your own backup key."),
    _NAME,
    option("--endpoint", "For s3://, the address of the S3 endpoint."),
    option("--signing-region", "Its region; default us-east-1."),
    option("--access-key", "The access key there."),
    click.Option(["--secret-key-file"], type=click.File("rb"), help="A file with its secret key."),
    _NO_WAIT,
)
def schedule(
    key_file: BinaryIO | None, secret_key_file: BinaryIO | None, *, no_wait: bool, **given: str
) -> None:
    """Back up the region regularly, and now.

    DESTINATION is a folder, or s3://bucket/prefix. Run it again to change single options.
    Existing backups stay until their old time, unless you give --keep on a node.
    """
    fields = {_FIELDS.get(name, name): value for name, value in given.items() if value}
    for name, file in (("key", key_file), ("secret_key", secret_key_file)):
        if file is not None:
            fields[name] = invocation.read_file(file).strip()
            if not fields[name]:
                raise RemoteError(f"{file.name} is empty.")
    with _sigterm_as_interrupt():
        saved = _save(fields)
        if saved["generated_key"] and not invocation.is_json():
            click.echo(_key_lines(saved["generated_key"]))
        _show_outcome(saved, no_wait=no_wait)


def _save(fields: dict[str, str]) -> dict[str, Any]:
    """Save a schedule. A new one's key is made here, so that a lost answer does not lose it."""
    api = invocation.api()
    names = {one["name"] for one in api.send("GET", PATH)["schedules"]}
    if "key" in fields or fields.get("name", "default") in names:
        return dict(api.send("POST", f"{PATH}/schedule", body=fields))
    key = secrets.token_hex(32)
    try:
        saved = api.send("POST", f"{PATH}/schedule", body=fields | {"key": key})
    except BaseException as error:
        is_refused = (
            isinstance(error, RemoteError)
            and HTTPStatus.BAD_REQUEST <= error.status < HTTPStatus.INTERNAL_SERVER_ERROR
        )
        if not is_refused:
            doubt = "The schedule may have been saved; `rs3gw backup status` shows it. If so:"
            click.echo(f"{doubt}\n{_key_lines(key)}", err=True)
        raise
    return {**saved, "generated_key": key}


def _key_lines(key: str) -> str:
    return (
        f"Backup key: {key}\n"
        "It is shown only now. Keep it off these machines: nobody can restore without it.\n"
    )


@contextmanager
def _sigterm_as_interrupt() -> Iterator[None]:
    """Treat SIGTERM like Ctrl-C, after which a key that was not printed yet still is."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    former = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, former)


@procedure("backup status")
def status() -> None:
    """Show the schedules, and the last backup of every node."""
    invocation.show(invocation.api().send("GET", PATH), _lines)


@procedure("backup now", *_CHOICE, _NO_WAIT)
def now(*, no_wait: bool, **choice: str) -> None:
    """Make the scheduled backups now."""
    _show_outcome(invocation.api().send("POST", f"{PATH}/now", body=choice), no_wait=no_wait)


@procedure("backup stop", *_CHOICE)
def stop(**choice: str) -> None:
    """Stop the running backups."""
    told = invocation.api().send("POST", f"{PATH}/stop", body=choice)
    invocation.show(told, lambda _: ["Running backups stop. The next ones come as scheduled."])


@procedure("backup unschedule", _NAME)
def unschedule(name: str) -> None:
    """Remove a schedule; its backups stay."""
    left = invocation.api().send("POST", f"{PATH}/unschedule", body={"name": name})
    invocation.show(left, lambda _: [f"Removed the schedule {name}. Its backups stay."])


@procedure(
    "backup take-over",
    _NAME,
    flag("--expire-others", "Let their backups expire like this instance's own."),
    _NO_WAIT,
)
def take_over(*, no_wait: bool, **fields: object) -> None:
    """Say that the region's other instances have ended, and back up.

    Their backups stay, unless you give --expire-others on a node.
    """
    _show_outcome(invocation.api().send("POST", f"{PATH}/take-over", body=fields), no_wait=no_wait)


@procedure("backup accept-losses")
def accept_losses() -> None:
    """End the alert about damaged or missing backups."""
    invocation.show(invocation.api().send("POST", f"{PATH}/accept-losses"), _lines)


def _show_outcome(backups: dict[str, Any], *, no_wait: bool) -> None:
    try:
        if not no_wait:
            _wait(backups)
    finally:
        # With --json, this is the only time that a generated key is printed.
        invocation.show(backups, _lines)
    lacking = {
        _subject(one)[1] for one in backups["nodes"] if one["state"] != "done" or one["problem"]
    }
    if lacking and not no_wait:
        raise RemoteError(
            f"There is no complete new backup of {', '.join(sorted(lacking))} yet. The schedule "
            "stays; `rs3gw backup status` shows how it goes on."
        )


def _wait(backups: dict[str, Any]) -> None:
    """Renew `nodes` until those that are up have finished, or nothing moves any more."""
    chosen = set(map(_subject, backups["nodes"]))
    moved_at = clock.monotonic()
    if _open_states(backups) and terminal.is_terminal():
        click.echo("Waiting for the backups. They go on after Ctrl-C.", err=True)
    while states := _open_states(backups):
        seconds_max = START_SECONDS_MAX if states == {"waiting"} else invocation.STALL_SECONDS
        if clock.monotonic() - moved_at > seconds_max:
            raise RemoteError("The backups make no progress. Check the workers: `rs3gw tasks`.")
        clock.sleep(invocation.POLL_SECONDS)
        found = invocation.api().send("GET", PATH)
        backups["kept"] = found.get("kept", [])
        nodes = [one for one in found["nodes"] if _subject(one) in chosen]
        if nodes != backups["nodes"]:
            backups["nodes"], moved_at = nodes, clock.monotonic()


def _subject(node: Mapping[str, Any]) -> tuple[str, str]:
    """Return the schedule, and what it backs up: any node may be in charge of the region."""
    return node["schedule"], "the region" if node.get("scope") == "region" else node["node_id"]


def _open_states(backups: Backups) -> set[str]:
    return {one["state"] for one in backups["nodes"] if one["is_up"]} & {"waiting", *RUNNING}


def _lines(backups: Backups) -> Iterator[str]:
    if not backups["schedules"]:
        yield "No backups are scheduled. Begin with: rs3gw backup schedule /var/backups/rs3gw"
    for one in backups["schedules"]:
        yield (
            f"{one['name']}: {one['contents']}, every "
            f"{format_exact_duration(one['interval_seconds'])} from {one['start_time']} UTC, to "
            f"{one['destination']}; keeps {one['keep']}{''.join(_periods(one))}"
        )
        for node in backups["nodes"]:
            if node["schedule"] == one["name"]:
                yield from _node_lines(node)
        if kept := [each for each in backups.get("kept", ()) if each["schedule"] == one["name"]]:
            faulty = [each for each in kept if each["problem"]]
            yield f"  Kept backups: {len(kept):,}; whole: {len(kept) - len(faulty):,}."
            yield from (f"    {each['name']}: {each['problem']}" for each in faulty)


def _periods(schedule: Mapping[str, Any]) -> Iterator[str]:
    for field, word in (
        ("keep_days", "daily"),
        ("keep_weeks", "weekly"),
        ("keep_months", "monthly"),
    ):
        if count := schedule.get(field):
            yield f", {count} {word}"


def _node_lines(node: Mapping[str, Any]) -> Iterator[str]:
    facts = ["checked" if node["state"] == "done" else node["state"]]
    if node["state"] in RUNNING:
        total = f" of about {format_bytes(node['total_bytes'])}" if node["total_bytes"] else ""
        facts.append(f"{format_bytes(node['done_bytes'])}{total}")
    if node["is_overdue"]:
        facts.append("overdue")
    if not node["is_up"]:
        facts.append("the node is not in service")
    last = "No backup yet"
    if node["last_backup_at"]:
        size = format_bytes(node["last_size_bytes"])
        last = f"Last backup: {cell('at', node['last_backup_at'])}, {size}"
    yield f"  {node['node_id']}: {', '.join(facts)}. {last}"
    details = node["last_file"], node["problem"], *node["notes"]
    yield from (f"    {text}" for text in details if text)
    if node.get("scope") == "region" and node["last_backup_at"]:
        trial = cell("at", node["trial_passed_at"]) if node["trial_passed_at"] else "none yet"
        sent = format_bytes(node["last_sent_bytes"])
        yield f"    It covers the whole region; {sent} were new. Last trial restore: {trial}."
        if month_bytes := node.get("monthly_check_bytes"):
            yield (
                f"    Checks download about {format_bytes(month_bytes)} a month, and cover the "
                f"whole backup in {format_duration(node['full_check_seconds'])}."
            )
        yield f"    A restore needs the whole folder {node['last_file'].rpartition('/')[0]}."
    if keys := node.get("needed_keys"):
        yield f"    A restore needs these encryption keys: {', '.join(keys)}."


COMMANDS = (schedule, status, now, stop, unschedule, take_over, accept_losses)
