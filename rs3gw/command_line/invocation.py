"""What a running command needs: its common options, the node's API, input and output."""

import json
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum, auto
from http import HTTPStatus
from pathlib import Path
from typing import Any, BinaryIO, NoReturn
from urllib.parse import parse_qsl, urlsplit

import click

from rs3gw.command_line import catalog, node_formats
from rs3gw.command_line.client import NO_SUCH_NODE, Api, Client, LocalNode, RemoteError
from rs3gw.command_line.node_routes import naming_node
from rs3gw.command_line.outcomes import outcome_table
from rs3gw.command_line.printing import format_cell
from rs3gw.command_line.routing import URL, is_on_node
from rs3gw.common import clock, terminal
from rs3gw.common.environment import env
from rs3gw.common.text_files import UnreadableFile, decode_text, read_text

ROWS = 1000
POLL_SECONDS = 0.5
STALL_SECONDS = 600
SILENCE_SECONDS = 30
SPECIFY_NODE = f"Specify the node: --url https://node:9000, or set {URL}."
# In `options()`: the function that opens the API of this machine's node for a named command.
OPEN_LOCAL = "open_local"
# In `options()`: wraps an API so that it names the node which the command is about.
AT_NODE = "at_node"
Lines = Callable[[Any], Iterable[str]]
_PROGRESS = ("step", "steps", "phase", "done", "done_objects", "done_bytes")


class Reader(Enum):
    """Who reads the output. Some commands were released with one format for each kind of script."""

    PERSON = auto()
    SCRIPT_ON_NODE = auto()
    SCRIPT_WITH_URL = auto()


def options() -> dict[str, Any]:
    """Return the options that all commands have, wherever they are on the line."""
    return click.get_current_context().find_root().ensure_object(dict)


def is_json() -> bool:
    return bool(options().get("json"))


def command_name() -> str:
    return click.get_current_context().command_path.partition(" ")[2]


def is_local() -> bool:
    """Return whether the command acts on this machine's node."""
    given = options()
    # Decided once: the node's settings, which are loaded later, may have a URL.
    if "is_local" not in given:
        # `--url "$UNSET"` or a limited token must not end up here with all rights.
        is_elsewhere = given.keys() & {"url", "token", "token_file"} or _url_of_environment()
        given["is_local"] = given.get(OPEN_LOCAL) and not is_elsewhere
    return bool(given["is_local"])


def _url_of_environment() -> str | None:
    is_pinned = command_name().partition(" ")[0] in catalog.PREFER_OWN_NODE
    has_own = options().get(OPEN_LOCAL) and is_on_node(os.environ)
    return None if is_pinned and has_own else env.raw_value(URL)


def is_management_line() -> bool:
    """Return whether a management command was released for this command line."""
    return catalog.has_management_name(command_name()) and (is_local() or _has_former_name())


def _has_former_name() -> bool:
    name = command_name().partition(" ")[0]
    return name in catalog.FORMER_NAMES and name in catalog.MANAGEMENT_NAMES


def reader() -> Reader:
    if terminal.is_terminal() and not is_json() and not _has_former_name():
        return Reader.PERSON
    return Reader.SCRIPT_ON_NODE if is_management_line() else Reader.SCRIPT_WITH_URL


def api(*, seconds: float = 60) -> Api:
    """Return the API, which names the command's node once `node_choice` has chosen one."""
    unnamed = unnamed_api(seconds=seconds)
    at_node: Callable[[Api], Api] | None = options().get(AT_NODE)
    return at_node(unnamed) if at_node else unnamed


def unnamed_api(*, seconds: float = 60) -> Api:
    """Return the API at the address that the options give, or else of this machine's node."""
    return local_node() if is_local() else client(seconds=seconds)


def local_node() -> LocalNode:
    given = options()
    if "local" not in given:
        given["local"] = given[OPEN_LOCAL](command_name())
    local: LocalNode = given["local"]
    return local


def client(*, needs_token: bool = True, seconds: float = 60) -> Client:
    """Return a client with the address and token from options, files or the environment."""
    given, token = options(), ""
    url = given.get("url") or _url_of_environment()
    if not url:
        raise click.UsageError(SPECIFY_NODE)
    if needs_token:
        token = given.get("token") or _token_in_file() or env.raw_value("RS3GW_TOKEN") or ""
        if not token:
            raise click.UsageError("Set RS3GW_TOKEN_FILE; `rs3gw login` puts a token there.")
    seconds = given.get("timeout", seconds)
    return Client(url, token=token, ca_file=given.get("ca_file", ""), timeout_seconds=seconds)


def _token_in_file() -> str:
    file = options().get("token_file")
    try:
        return decode_text(Path(file).read_bytes()).strip() if file else ""
    except (OSError, UnicodeDecodeError) as error:
        raise RemoteError(f"The token file cannot be read: {error}") from None


def all_pages(path: str, filters: Mapping[str, Any], *, seconds: float = 60) -> Any:
    """Return the rows of a list; with a `limit`, only that many."""
    first = api(seconds=seconds).send("GET", path, query={"limit": ROWS, **filters})
    return rest_of_list(first, path, filters, seconds=seconds)


def rest_of_list(
    response: Any, path: str, filters: Mapping[str, Any], *, seconds: float = 60
) -> Any:
    """Return the rows of a list whose first page is `response`."""
    if not isinstance(response, Mapping) or "next" not in response:
        return response
    rows, limit = response["results"], filters.get("limit")
    while response["next"] and (limit is None or len(rows) < limit):
        query = dict(parse_qsl(urlsplit(response["next"]).query))
        response = api(seconds=seconds).send("GET", path, query=query)
        rows += response["results"]
    return rows[:limit]


@contextmanager
def looking_for(name: str, *, listed_by: str) -> Iterator[None]:
    """Say what was not found, and which command lists what there is."""
    try:
        yield
    except RemoteError as error:
        if error.code != "not_found":
            raise
        raise RemoteError(f"Nothing has the name {name!r}. See `rs3gw {listed_by}`.") from None


def follow(
    path: str,
    query: Mapping[str, Any] | None = None,
    *,
    seconds: float = STALL_SECONDS,
    start_seconds: float | None = None,
) -> Iterator[Any]:
    """Yield a job again and again; give up if it does not start, or stands still for `seconds`."""
    job, deadline = poll(path, query), clock.monotonic() + (start_seconds or seconds)
    while clock.monotonic() <= deadline:
        yield job
        clock.sleep(POLL_SECONDS)
        before, job = job, poll(path, query)
        if any(job.get(name) != before.get(name) for name in _PROGRESS):
            deadline = clock.monotonic() + seconds
    reason = job.get("last_error") or "Is `rs3gw worker` running?"
    raise RemoteError(f"The work makes no progress, and stays open. {reason}")


def poll(path: str, query: Mapping[str, Any] | None) -> Any:
    """Try again for a while: the work goes on when a web process restarts."""
    deadline = clock.monotonic() + SILENCE_SECONDS
    while True:
        try:
            return api().send("GET", path, query=query)
        except RemoteError as error:
            if error.code == NO_SUCH_NODE:
                raise
            is_in_this_process = is_local() and error.status != HTTPStatus.SERVICE_UNAVAILABLE
            if is_in_this_process or clock.monotonic() > deadline:
                raise RemoteError(
                    f"{error.message}\nThe work goes on without this command."
                ) from None
        clock.sleep(POLL_SECONDS)


def wait(path: str, has_ended: Callable[[Any], bool]) -> Any:
    """Ask for a job until it has ended, and return it."""
    return next(filter(has_ended, follow(path)))


def show(response: Any, lines: Lines, for_people: Lines | None = None) -> None:
    """Print a response: as JSON, for a pipe, or for a person at a terminal.

    If the command has changed something, a person gets its outcome in place of `for_people`.
    """
    who = reader()
    if who is Reader.SCRIPT_ON_NODE and (own := node_formats.FORMATS.get(command_name())):
        response = api().send("GET", own.instead) if own.instead else response
        response, lines = own.value(response) if is_json() else response, own.lines or lines
    if who is Reader.PERSON:
        given = {**click.get_current_context().params, "node": options().get("node", "The node")}
        outcome = outcome_table.lines(command_name(), given, response)
        text = outcome or (for_people or lines)(response)
        # The advice of `disks` is about the whole region, and names its nodes itself.
        if options().get("advises_node") and command_name() != "disks":
            text = [naming_node(line, given["node"]) for line in text]
        tell(text)
    else:
        show_plain(response, lines)


def show_plain(response: Any, lines: Lines) -> None:
    """Print a response as JSON or as text, in one format for all readers."""
    if is_json():
        click.echo(json.dumps(response, indent=2, ensure_ascii=False))
    elif response is not None:
        tell(lines(response))


def warn(lines: Iterable[str]) -> None:
    """Print lines to standard error, also beside JSON."""
    for line in lines:
        click.echo(line, err=True)


def tell(lines: Iterable[str], *, is_warning: bool = False) -> None:
    """Print lines at once, unless the output is JSON. Warnings go to standard error."""
    if is_json() or not (listed := list(lines)):
        return
    text = "\n".join(listed)
    if terminal.is_terminal():
        text = terminal.wrap("\n".join(line and format_cell(line) for line in text.split("\n")))
    click.echo(text, err=is_warning)


def progress(lines: Iterable[str]) -> None:
    """Say how far the work is. Scripts with `--url` get only the result."""
    if reader() is not Reader.SCRIPT_WITH_URL:
        tell(lines)


def ask(question: str) -> None:
    """End the command unless a person answers yes."""
    if not sys.stdin.isatty():
        raise RemoteError("Nothing was changed. Add --yes.")
    if not click.confirm(question, err=True):
        raise RemoteError("Nothing was changed.")


def wrong_line(message: str) -> Exception:
    """Return the error for options that do not fit together; a management command's status is 1."""
    return RemoteError(message) if is_management_line() else click.UsageError(message)


def refuse_both(
    first: str, second: str, error: Callable[[str], Exception] = click.UsageError
) -> None:
    given = click.get_current_context().params
    if given[first] and given[second]:
        raise error(f"Give --{first} or --{second}, not both.".replace("_", "-"))


def refuse_elsewhere(command: str) -> NoReturn:
    raise click.UsageError(
        f"`rs3gw {command}` works only on the node's own machine. Run it there, without --url."
    )


def read_file(file: BinaryIO) -> str:
    try:
        return read_text(file)
    except UnreadableFile as error:
        raise RemoteError(f"{file.name} cannot be read: {error}") from None
