"""What a running command needs: its common options, the node's API, input and output."""

import json
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, BinaryIO, NoReturn
from urllib.parse import parse_qsl, urlsplit

import click

from rs3gw.common import clock, terminal
from rs3gw.common.environment import env
from rs3gw.common.text_files import UnreadableFile, decode_text, read_text
from rs3gw.remote.client import Api, Client, RemoteError
from rs3gw.remote.printing import format_cell
from rs3gw.remote.routing import URL

ROWS = 1000
POLL_SECONDS = 0.5
STALL_SECONDS = 600
SPECIFY_NODE = f"Specify the node: --url https://node:9000, or set {URL}."
# In `options()`: the function that opens the API of this machine's node for a named command.
OPEN_LOCAL = "open_local"
Lines = Callable[[Any], Iterable[str]]


def options() -> dict[str, Any]:
    """Return the options that all commands have, wherever they are on the line."""
    return click.get_current_context().find_root().ensure_object(dict)


def is_json() -> bool:
    return bool(options().get("json"))


def api(*, seconds: float = 60) -> Api:
    """Return the API of the node that the options name, or else of this machine's node."""
    given = options()
    # `--url "$UNSET"` or a limited token must not end up here with all rights.
    is_elsewhere = given.keys() & {"url", "token", "token_file"} or env.raw_value(URL)
    if "local" not in given:
        if is_elsewhere or not given.get(OPEN_LOCAL):
            return client(seconds=seconds)
        given["local"] = given[OPEN_LOCAL](_command_name())
    local: Api = given["local"]
    return local


def _command_name() -> str:
    return click.get_current_context().command_path.partition(" ")[2]


def client(*, needs_token: bool = True, seconds: float = 60) -> Client:
    """Return a client with the address and token from options, files or the environment."""
    given, token = options(), ""
    url = given.get("url") or env.raw_value(URL)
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
    node = api(seconds=seconds)
    query: Mapping[str, Any] = {"limit": ROWS, **filters}
    response = node.send("GET", path, query=query)
    if not isinstance(response, Mapping) or "next" not in response:
        return response
    rows, limit = response["results"], filters.get("limit")
    while response["next"] and (limit is None or len(rows) < limit):
        query = dict(parse_qsl(urlsplit(response["next"]).query))
        response = node.send("GET", path, query=query)
        rows += response["results"]
    return rows[:limit]


def wait(path: str, has_ended: Callable[[Any], bool]) -> Any:
    """Ask for a job until it has ended, and return it; give up if it stands still."""
    node, last_done, deadline = api(), None, 0.0
    while not has_ended(job := node.send("GET", path)):
        done = [job.get(name) for name in ("step", "phase", "done", "done_objects", "done_bytes")]
        if done != last_done:
            last_done, deadline = done, clock.monotonic() + STALL_SECONDS
        elif clock.monotonic() > deadline:
            raise RemoteError("The job makes no progress. It stays open; `rs3gw work` shows it.")
        clock.sleep(POLL_SECONDS)
    return job


def show(response: Any, lines: Lines, for_people: Lines | None = None) -> None:
    """Print a response: as JSON, for a pipe, or for a person at a terminal."""
    if is_json():
        click.echo(json.dumps(response, indent=2, ensure_ascii=False))
    elif terminal.is_terminal():
        text = "" if response is None else "\n".join((for_people or lines)(response))
        printable = (line and format_cell(line) for line in text.split("\n"))
        click.echo(terminal.wrap("\n".join(printable)) or "Done.")
    elif response is not None:
        click.echo("\n".join(lines(response)))


def ask(question: str) -> None:
    """End the command unless a person answers yes."""
    if not sys.stdin.isatty():
        raise RemoteError("Nothing was changed. Add --yes.")
    if not click.confirm(question, err=True):
        raise RemoteError("Nothing was changed.")


def refuse_both(first: str, second: str) -> None:
    given = click.get_current_context().params
    if given[first] and given[second]:
        raise click.UsageError(f"Give --{first} or --{second}, not both.".replace("_", "-"))


def refuse_elsewhere(command: str) -> NoReturn:
    raise click.UsageError(
        f"`rs3gw {command}` works only on the node's own machine. Run it there, without --url."
    )


def read_file(file: BinaryIO) -> str:
    try:
        return read_text(file)
    except UnreadableFile as error:
        raise RemoteError(f"{file.name} cannot be read: {error}") from None
