"""Commands for scripts and shells: a token, any request, completion."""

import json
import os
import platform
import sys
from pathlib import Path
from typing import Any, BinaryIO
from urllib.parse import parse_qs, quote, urlsplit

import click
from click.shell_completion import get_completion_class

from rs3gw.command_line import (
    for_people,
    invocation,
    printing,
)
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import procedure
from rs3gw.command_line.node_owned import node_choice
from rs3gw.command_line.node_routes import is_node_owned
from rs3gw.command_line.routing import COMPLETION_VARIABLE
from rs3gw.common.json_text import read_json
from rs3gw.common.private_file import write_durably

LABEL_CHARS_MAX = 100
METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")


@procedure("login", click.Option(["--user"], prompt="Name", help="A staff user of the node."))
def login(user: str) -> None:
    """Get a token for a name and password, and store it in the token file."""
    file = invocation.options().get("token_file") or os.environ.get("RS3GW_TOKEN_FILE")
    if not file:
        raise click.UsageError(
            "Specify where to store the token: --token-file, or RS3GW_TOKEN_FILE."
        )
    client = invocation.client(needs_token=False)
    label = f"rs3gw on {platform.node()}"[:LABEL_CHARS_MAX]
    body = {"username": user, "password": _read_secret("Password"), "name": label}
    try:
        response = client.send("POST", "/api/token/", body=body)
    except RemoteError as error:
        if error.code != "SecondFactorNeeded":
            raise
        body["code"] = _read_secret("Code of the second factor")
        response = client.send("POST", "/api/token/", body=body)
    try:
        write_durably(Path(file), response["token"])
    except OSError as error:
        raise RemoteError(f"The token file cannot be written: {error}") from None
    click.echo(f"{file} has a token for {client.url}.", err=True)
    if invocation.reader() is invocation.Reader.PERSON:
        click.echo("Next: see how the region is with `rs3gw overview`.", err=True)


def _read_secret(what: str) -> str:
    return str(click.prompt(what, hide_input=sys.stdin.isatty(), err=True))


@procedure(
    "api",
    click.Argument(["method"], type=click.Choice(METHODS, case_sensitive=False)),
    click.Argument(["path"]),
    click.Argument(["fields"], nargs=-1, metavar="[FIELD=TEXT | FIELD:=JSON]..."),
    click.Option(["--data"], type=click.File("rb"), help="A file to send as it is."),
    node_choice.NODE,
)
def api(method: str, path: str, fields: tuple[str, ...], data: BinaryIO | None) -> None:
    """Send any request; `rs3gw routes` lists them. Fields of a GET become its query."""
    values = dict(_parse_field(field) for field in fields)
    is_query = method == "GET" or data is not None
    target = quote(path if path.startswith("/") else f"/api/{path}", safe="/%?&=+,:;@~")
    query = values if is_query else {}
    if "node" not in query and "node" not in parse_qs(urlsplit(target).query):
        query = query | _choose_node(method, target)
    response = invocation.api().send(
        method,
        target,
        query=query,
        body=data.read() if data else None if is_query else values,
        allows_bytes=True,
    )
    if isinstance(response, bytes):
        click.echo(response, nl=False)
    elif response is not None:
        click.echo(json.dumps(response, indent=2, ensure_ascii=False))


def _choose_node(method: str, path: str) -> dict[str, str]:
    """Choose the node for `rs3gw api`, if the path is a resource that belongs to a single node.

    Return the parameters to add to the query: `node=all` for a GET with `--node all`, and otherwise
    none.
    """
    name = node_choice.given_node()
    if not is_node_owned(method, path):
        if name:
            raise click.UsageError(f"{path} does not belong to one node. Leave --node out.")
    elif method != "GET":
        node_choice.choose()
    elif name and node_choice.show_all_nodes_or_choose_one():
        return {"node": node_choice.ALL}
    return {}


@procedure("routes", click.Argument(["word"], default=""))
def routes(word: str) -> None:
    """List the requests for `rs3gw api`; with a word, only those that contain it."""
    paths = invocation.api().send("GET", "/api/schema/", query={"format": "json"})["paths"]
    rows = [
        {"method": method.upper(), "path": path, "does": spec.get("description", "").split("\n")[0]}
        for path, methods in paths.items()
        for method, spec in methods.items()
        if method.upper() in METHODS
    ]
    matching = [row for row in rows if word.lower() in " ".join(row.values()).lower()]
    columns = ("method", "path", "does")
    invocation.show(
        matching,
        lambda found: printing.table(found, columns),
        lambda found: for_people.table(found, columns),
    )


@procedure("completion", click.Argument(["shell"], type=click.Choice(["bash", "zsh", "fish"])))
def completion(shell: str) -> None:
    """Print the shell completion; `docs/reference/commands.md` says where it goes."""
    script = get_completion_class(shell)
    assert script is not None
    root = click.get_current_context().find_root().command
    click.echo(script(root, {}, "rs3gw", COMPLETION_VARIABLE).source())


def _parse_field(field: str) -> tuple[str, Any]:
    """Return name and value of `name=text` or `name:=JSON`."""
    name, is_given, text = field.partition("=")
    if not name or not is_given:
        raise click.UsageError(f"{field!r} must be FIELD=TEXT or FIELD:=JSON.")
    if not name.endswith(":"):
        return name, text
    try:
        return name[:-1], read_json(text)
    except ValueError as error:
        problem = f"The value of {name[:-1]} is not JSON: {error}. FIELD=TEXT takes any text."
        raise click.UsageError(problem) from None


COMMANDS = (login, api, routes, completion)
