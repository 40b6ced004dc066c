"""Gives the running command its common options, a client of the REST API, and input and output.

A command either talks to a node over HTTP (`--url`), or is "local": it runs on a node's machine and
calls that node's API inside its own process, without a login. `api` hides the difference. The state
of the running command lives in the dictionary of click's root context, which `options` returns.

The format of the output depends on the `Reader`. A person at a terminal gets readable text. Scripts
get the formats that released versions have printed. Some local commands used to be Django
management commands with their own output.
"""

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

# How many rows are requested for each page of a list.
ROWS = 1000
# The pause between two requests for the state of a job.
POLL_SECONDS = 0.5
# How long a command waits for a job that makes no progress, before the command gives up.
STALL_SECONDS = 600
# How long `poll` retries failing requests, so that it survives the restart of a web process.
SILENCE_SECONDS = 30
SPECIFY_NODE = f"Specify the node: --url https://node:9000, or set {URL}."
# A key of `options()`. Its value is a function that takes the command's name and opens the API of
# this machine's node. The key is absent if the command cannot use a local node.
OPEN_LOCAL = "open_local"
# A key of `options()`. Its value is a function that wraps an API client, so that the client's
# requests name the node which `node_choice` has chosen.
AT_NODE = "at_node"
# A function that formats a REST response as lines of text.
Lines = Callable[[Any], Iterable[str]]
# A job has made progress if one of these fields has changed.
_PROGRESS = ("step", "steps", "phase", "done", "done_objects", "done_bytes")


class Reader(Enum):
    """The kind of reader of a command's output, which decides the output's format.

    Some commands were released with one format for scripts on a node, and another format for
    scripts that use `--url`. Both formats must stay. `SCRIPT_WITH_URL` also stands for local
    scripts if the command has only one format.
    """

    PERSON = auto()
    SCRIPT_ON_NODE = auto()
    SCRIPT_WITH_URL = auto()


def options() -> dict[str, Any]:
    """Return the mutable state of the running command, including common options such as `--url`."""
    return click.get_current_context().find_root().ensure_object(dict)


def is_json() -> bool:
    return bool(options().get("json"))


def command_name() -> str:
    """Return the running command as it was typed, without `rs3gw`; for example "disks add"."""
    return click.get_current_context().command_path.partition(" ")[2]


def is_local() -> bool:
    """Return whether the command calls this machine's node in its own process, not over HTTP."""
    given = options()
    # Decided once: the node's settings, which are loaded later, may have a URL.
    if "is_local" not in given:
        # `--url "$UNSET"` or a limited token must not end up here with all rights.
        is_elsewhere = given.keys() & {"url", "token", "token_file"} or _url_of_environment()
        given["is_local"] = given.get(OPEN_LOCAL) and not is_elsewhere
    return bool(given["is_local"])


def _url_of_environment() -> str | None:
    """Return the URL in `RS3GW_URL`, or None if the variable is unset or does not apply.

    On a node's machine, the commands in `catalog.PREFER_OWN_NODE` ignore the variable.
    """
    is_pinned = command_name().partition(" ")[0] in catalog.PREFER_OWN_NODE
    has_own = options().get(OPEN_LOCAL) and is_on_node(os.environ)
    return None if is_pinned and has_own else env.raw_value(URL)


def is_management_line() -> bool:
    """Return whether this command line used to run a Django management command.

    Such a command line keeps that management command's output format and exit status.
    """
    return catalog.has_management_name(command_name()) and (is_local() or _has_former_name())


def _has_former_name() -> bool:
    """Return whether the command was called by the old name of a management command."""
    name = command_name().partition(" ")[0]
    return name in catalog.FORMER_NAMES and name in catalog.MANAGEMENT_NAMES


def reader() -> Reader:
    """Return who reads the output. `--json` or a command's old name always means a script."""
    if terminal.is_terminal() and not is_json() and not _has_former_name():
        return Reader.PERSON
    return Reader.SCRIPT_ON_NODE if is_management_line() else Reader.SCRIPT_WITH_URL


def api(*, seconds: float = 60) -> Api:
    """Return the API client for the command's requests, with a timeout of `seconds` over HTTP.

    Once `node_choice` has chosen a node, the client names that node in each request for a resource
    that belongs to a single node.
    """
    unnamed = unnamed_api(seconds=seconds)
    at_node: Callable[[Api], Api] | None = options().get(AT_NODE)
    return at_node(unnamed) if at_node else unnamed


def unnamed_api(*, seconds: float = 60) -> Api:
    """Return the local or HTTP API client, without the wrapper that names the chosen node."""
    return local_node() if is_local() else client(seconds=seconds)


def local_node() -> LocalNode:
    """Return the in-process API of this machine's node, which is opened at the first call."""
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
    """Return the API token in the file of `--token-file`, or "" if no file was given."""
    file = options().get("token_file")
    try:
        return decode_text(Path(file).read_bytes()).strip() if file else ""
    except (OSError, UnicodeDecodeError) as error:
        raise RemoteError(f"The token file cannot be read: {error}") from None


def all_pages(path: str, filters: Mapping[str, Any], *, seconds: float = 60) -> Any:
    """Request a list page by page, and return its rows, up to `filters["limit"]` if set."""
    first = api(seconds=seconds).send("GET", path, query={"limit": ROWS, **filters})
    return rest_of_list(first, path, filters, seconds=seconds)


def rest_of_list(
    response: Any, path: str, filters: Mapping[str, Any], *, seconds: float = 60
) -> Any:
    """Request the pages that follow the first page `response`, and return the rows of all pages.

    A response that is not paginated is returned unchanged.
    """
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
    """Replace a "not found" error in the block by one that names `name` and the listing command."""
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
    """Poll the job at `path`, and yield its state after each request, until the caller stops.

    Args:
        path: The REST path of the job.
        query: The query of each request.
        seconds: How long the job may go without progress.
        start_seconds: How long the job may take until its first progress, if not `seconds`.

    Raises:
        RemoteError: The job has made no progress in time, or the node does not answer.
    """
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
    """Send a GET and return the response, retrying failures for up to `SILENCE_SECONDS`.

    A job goes on while a web process restarts, so a failed request need not end the command. There
    is no retry if the named node does not exist. A local command retries only the status 503.
    """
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
    """Poll the job at `path` until `has_ended` is true for its state, and return that state."""
    return next(filter(has_ended, follow(path)))


def show(response: Any, lines: Lines, for_people: Lines | None = None) -> None:
    """Print a REST response in the format that the reader expects.

    A person who has changed something gets the command's "outcome": a sentence about the change,
    and the next step. A script on a node gets the format in `node_formats`, if the command has one
    there.

    Args:
        response: The decoded response. With `--json`, it is printed as JSON.
        lines: Formats the response as text for scripts, and by default for people too.
        for_people: Formats the response for a person, if the command has no outcome.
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
    """Print lines to standard error, even if the output is JSON."""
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
    """Print lines about the progress of a job, except for scripts that expect only the result."""
    if reader() is not Reader.SCRIPT_WITH_URL:
        tell(lines)


def ask(question: str) -> None:
    """Ask for confirmation, and raise `RemoteError` if the answer is no or stdin is no terminal."""
    if not sys.stdin.isatty():
        raise RemoteError("Nothing was changed. Add --yes.")
    if not click.confirm(question, err=True):
        raise RemoteError("Nothing was changed.")


def wrong_line(message: str) -> Exception:
    """Return the exception for options that do not fit together.

    This is a usage error with exit status 2, except that former management commands keep their
    status 1.
    """
    return RemoteError(message) if is_management_line() else click.UsageError(message)


def refuse_both(
    first: str, second: str, error: Callable[[str], Exception] = click.UsageError
) -> None:
    """Raise `error` if the options with the parameter names `first` and `second` are both set."""
    given = click.get_current_context().params
    if given[first] and given[second]:
        raise error(f"Give --{first} or --{second}, not both.".replace("_", "-"))


def refuse_elsewhere(command: str) -> NoReturn:
    """Raise the usage error for a command that was given `--url` but works only locally."""
    raise click.UsageError(
        f"`rs3gw {command}` works only on the node's own machine. Run it there, without --url."
    )


def read_file(file: BinaryIO) -> str:
    """Return the text of an open file. Raise `RemoteError` if it cannot be read as text."""
    try:
        return read_text(file)
    except UnreadableFile as error:
        raise RemoteError(f"{file.name} cannot be read: {error}") from None
