"""The commands for another node, generated from the table of operations."""

import base64
import json
import os
import platform
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO, TextIO
from urllib.parse import parse_qsl, quote, urlsplit

import click
from click.shell_completion import get_completion_class

import rs3gw
from rs3gw.common import env
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.private_file import write_durably
from rs3gw.remote import printing
from rs3gw.remote.client import Client, RemoteError
from rs3gw.remote.credentials import make_client
from rs3gw.remote.operations import COMPLETING, OPERATIONS, URL, Operation

ROWS = 1000
TEXT_CHARS_MAX = 2**20
LABEL_CHARS_MAX = 100
DIFFERS_STATUS = 2
METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")


class _Commands(click.Group):
    """Also lists the management commands of this machine while the shell completes a line."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [
            *super().list_commands(ctx),
            *(management_commands() if ctx.resilient_parsing else ()),
        ]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        found = super().get_command(ctx, cmd_name)
        if found is None and ctx.resilient_parsing and cmd_name in management_commands():
            return click.Command(cmd_name, help="Run on this machine's node.")
        return found

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command; an expected error ends it with status 1."""
        try:
            return super().invoke(ctx)
        except Rs3gwError as error:
            raise click.ClickException(error.message) from None
        except click.UsageError as error:
            # Status 2 of `config plan` says that there are changes.
            if ctx.invoked_subcommand != "config":
                raise
            error.show()
            ctx.exit(1)


def management_commands() -> list[str]:
    """Return the names of the management commands without starting Django."""
    package = Path(rs3gw.__file__).parent
    files = [
        *package.glob("*/management/commands/[a-z]*.py"),
        *package.parent.glob("cluster/management/commands/[a-z]*.py"),
        *package.parent.glob("replication/management/commands/[a-z]*.py"),
    ]
    return sorted(file.stem for file in files)


def _note(ctx: click.Context, param: click.Parameter, value: Any) -> None:
    """Store an option for all commands, wherever it is on the line."""
    if value is not None and value is not False:
        ctx.find_root().ensure_object(dict)[param.name] = value


def _common(*, hidden: bool) -> list[click.Parameter]:
    def option(name: str, text: str, **more: Any) -> click.Option:
        return click.Option(
            [name], help=text, hidden=hidden, expose_value=False, callback=_note, **more
        )

    return [
        option("--url", f"The node, such as https://node:9000; default: {URL}."),
        option("--token", "API token. Prefer RS3GW_TOKEN: other users can see command lines."),
        option("--token-file", "A file with the token; default: RS3GW_TOKEN_FILE."),
        option("--ca-file", "CA certificate to trust, if the node's is not from a public CA."),
        option("--timeout", "Seconds to wait for an answer.", type=click.FloatRange(1, 3600)),
        click.Option(
            ["--json"], is_flag=True, help="Print JSON.", expose_value=False, callback=_note
        ),
    ]


def _say(answer: Any, lines: Callable[[Any], Iterable[str]]) -> None:
    if _is_json():
        click.echo(json.dumps(answer, indent=2, ensure_ascii=False))
    elif answer is not None:
        click.echo("\n".join(lines(answer)))


def _rows(client: Client, operation: Operation) -> Any:
    """Return all rows of a list, page by page."""
    query: Mapping[str, Any] = {"limit": ROWS}
    answer = client.ask("GET", operation.path, query=query)
    if not isinstance(answer, Mapping) or "next" not in answer:
        return answer
    rows = answer["results"]
    while answer["next"]:
        query = dict(parse_qsl(urlsplit(answer["next"]).query))
        answer = client.ask("GET", operation.path, query=query)
        rows += answer["results"]
    return rows


def _run(operation: Operation, given: Mapping[str, Any]) -> None:
    client = make_client(seconds=operation.seconds)
    if operation.columns:
        columns = operation.columns.split()
        answer = _rows(client, operation)
        _say(answer, lambda found: printing.table(_in(found, operation.rows), columns))
        return
    fields = {name: value for name, value in given.items() if value is not None}
    for name in fields.keys() & operation.files.split():
        data = fields.pop(name).read()
        data = data.strip() if name.endswith("_file") else base64.b64encode(data)
        fields[name.removesuffix("_file")] = data.decode("utf-8-sig", "replace")
    path = operation.path
    for name in operation.in_path():
        path = path.replace(f"{{{name}}}", quote(fields.pop(name), safe=""))
    if operation.method == "GET":
        answer = client.ask("GET", path, query=fields)
    else:
        answer = client.ask(operation.method, path, body=fields)
    _say(answer, printing.trace if operation.command == "trace" else printing.facts)


def _in(answer: Any, name: str) -> Any:
    return answer if isinstance(answer, list) else answer[name]


def _command(operation: Operation, name: str) -> click.Command:
    """Return the command of an operation, or a group if other commands begin with it."""
    params: list[click.Parameter] = [
        click.Argument([argument]) for argument in [*operation.in_path(), *operation.needs.split()]
    ]
    params += [
        click.Option([f"--{option.replace('_', '-')}"]) for option in operation.takes.split()
    ]
    params += [
        click.Option([f"--{option.replace('_', '-')}"], type=click.File("rb"))
        for option in operation.files.split()
    ]
    params += _common(hidden=True)

    def run(**given: Any) -> None:
        if not click.get_current_context().invoked_subcommand:
            _run(operation, given)

    more: dict[str, Any] = {"callback": run, "params": params, "help": operation.help}
    if any(other.command.startswith(f"{operation.command} ") for other in OPERATIONS):
        return click.Group(name, invoke_without_command=True, **more)
    return click.Command(name, **more)


def _own(parent: click.Group, *params: click.Parameter) -> Callable[[Callable[..., None]], None]:
    """Add a function as a command; its docstring is the help text."""

    def add(function: Callable[..., None]) -> None:
        parent.add_command(
            click.Command(
                function.__name__.removeprefix("_").split("_")[-1],
                callback=function,
                params=[*params, *_common(hidden=True)],
                help=function.__doc__,
            )
        )

    return add


remote = _Commands(
    "rs3gw",
    params=_common(hidden=False),
    help=(
        "Manage a remote node through its REST API. Without --url, `rs3gw help` lists the local "
        "commands."
    ),
)
for _operation in OPERATIONS:
    _group, _, _step = _operation.command.rpartition(" ")
    _parent = remote.commands[_group] if _group else remote
    assert isinstance(_parent, click.Group)
    _parent.add_command(_command(_operation, _step))

config = click.Group("config", help="Keep the region's configuration in a file.")
remote.add_command(config)
_FILE = click.Argument(["file"], type=click.File(encoding="utf-8"))
_PRUNE = click.Option(["--prune"], is_flag=True, help="Remove what the file does not name.")


@_own(config, click.Option(["-o", "--output"], type=click.Path(dir_okay=False, writable=True)))
def _export(output: str | None) -> None:
    """Write the configuration as YAML, without secrets."""
    if _is_json():
        _say(make_client().ask("GET", "/api/config/"), printing.facts)
        return
    text = make_client().ask("GET", "/api/config/", query={"format": "yaml"}, is_any=True)
    with click.open_file(output or "-", "wb") as target:
        target.write(text)


@_own(config, _FILE, _PRUNE)
def _plan(file: TextIO, *, prune: bool) -> None:
    """Show what a file would change; the exit status is 2 if there are changes."""
    wanted = {"configuration": _text_of(file), "prune": prune}
    answer = make_client().ask("POST", "/api/config/plan/", body=wanted)
    _say(answer, printing.plan)
    if answer["changes"]:
        click.get_current_context().exit(DIFFERS_STATUS)


@_own(config, _FILE, _PRUNE, click.Option(["--yes"], is_flag=True, help="Do not ask."))
def _apply(file: TextIO, *, prune: bool, yes: bool) -> None:
    """Show what a file would change, ask, and apply it."""
    client = make_client()
    wanted = {"configuration": _text_of(file), "prune": prune}
    plan = client.ask("POST", "/api/config/plan/", body=wanted)
    if not _is_json():
        _say(plan, printing.plan)
    if plan["changes"] and not yes:
        if _is_json() or file is sys.stdin or not sys.stdin.isatty():
            raise RemoteError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
        if not click.confirm(f"Make these changes at {client.url}?"):
            raise RemoteError("Nothing was changed.")
    named = [change["values"].get("secret_from_env") for change in plan["changes"]]
    names = [value["after"] for value in named if value and value["after"]]
    secrets = {name: found for name in names if (found := env.raw(name))}
    answer = client.ask("POST", "/api/config/apply/", body={**wanted, "secrets": secrets})
    if not _is_json() and answer["changes"] != plan["changes"]:
        click.echo("The region changed meanwhile. This was done:")
        _say(answer, printing.plan)
    else:
        _say(answer, lambda done: [f"Done: {len(done['changes'])} changed."])


@_own(remote, click.Option(["--user"], prompt="Name", help="A staff user of the node."))
def _login(user: str) -> None:
    """Get a token for a name and password, and store it in the token file."""
    given = click.get_current_context().find_root().ensure_object(dict)
    file = given.get("token_file") or os.environ.get("RS3GW_TOKEN_FILE")
    if not file:
        raise click.UsageError("Say where to keep the token: --token-file, or RS3GW_TOKEN_FILE.")
    client = make_client(needs_token=False)
    label = f"rs3gw on {platform.node()}"[:LABEL_CHARS_MAX]
    wish = {"username": user, "password": _hidden("Password"), "name": label}
    try:
        answer = client.ask("POST", "/api/token/", body=wish)
    except RemoteError as error:
        if error.code != "SecondFactorNeeded":
            raise
        wish["code"] = _hidden("Code of the second factor")
        answer = client.ask("POST", "/api/token/", body=wish)
    try:
        write_durably(Path(file), answer["token"])
    except OSError as error:
        raise RemoteError(f"The token file cannot be written: {error}") from None
    click.echo(f"{file} has a token for {client.url}.", err=True)


def _hidden(what: str) -> str:
    """Read a secret from a person, or from standard input."""
    return str(click.prompt(what, hide_input=sys.stdin.isatty(), err=True))


@_own(
    remote,
    click.Argument(["method"], type=click.Choice(METHODS, case_sensitive=False)),
    click.Argument(["path"]),
    click.Argument(["fields"], nargs=-1, metavar="[FIELD=TEXT | FIELD:=JSON]..."),
    click.Option(["--data"], type=click.File("rb"), help="A file to send as it is."),
)
def _api(method: str, path: str, fields: tuple[str, ...], data: BinaryIO | None) -> None:
    """Send any request; `rs3gw routes` lists them. Fields of a GET become its query."""
    said = dict(_pair(field) for field in fields)
    is_query = method == "GET" or data is not None
    answer = make_client().ask(
        method,
        quote(path if path.startswith("/") else f"/api/{path}", safe="/%?&=+,:;@~"),
        query=said if is_query else None,
        body=data.read() if data else None if is_query else said,
        is_any=True,
    )
    if isinstance(answer, bytes):
        click.echo(answer, nl=False)
    elif answer is not None:
        click.echo(json.dumps(answer, indent=2, ensure_ascii=False))


@_own(remote, click.Argument(["word"], default=""))
def _routes(word: str) -> None:
    """List the requests for `rs3gw api`; with a word, only those that contain it."""
    paths = make_client().ask("GET", "/api/schema/", query={"format": "json"})["paths"]
    rows = [
        {"method": method.upper(), "path": path, "does": said.get("description", "").split("\n")[0]}
        for path, methods in paths.items()
        for method, said in methods.items()
        if method.upper() in METHODS
    ]
    found = [row for row in rows if word.lower() in " ".join(row.values()).lower()]
    _say(found, lambda lines: printing.table(lines, ("method", "path", "does")))


@_own(remote, click.Argument(["shell"], type=click.Choice(["bash", "zsh", "fish"])))
def _completion(shell: str) -> None:
    """Print the shell completion; `docs/command-line.md` says where it goes."""
    completion = get_completion_class(shell)
    assert completion is not None
    click.echo(completion(remote, {}, "rs3gw", COMPLETING).source())


def _is_json() -> bool:
    return bool(click.get_current_context().find_root().ensure_object(dict).get("json"))


def _text_of(file: TextIO) -> str:
    try:
        return file.read(TEXT_CHARS_MAX + 1)
    except UnicodeDecodeError as error:
        raise RemoteError(f"{file.name} cannot be read: {error}") from None


def _pair(field: str) -> tuple[str, Any]:
    """Return name and value of `name=text` or `name:=JSON`."""
    name, is_given, text = field.partition("=")
    if not name or not is_given:
        raise click.UsageError(f"{field!r} must be FIELD=TEXT or FIELD:=JSON.")
    if not name.endswith(":"):
        return name, text
    try:
        return name[:-1], json.loads(text)
    except ValueError:
        raise click.UsageError(f"{text!r} is not JSON; FIELD=TEXT takes any text.") from None


def run(words: Sequence[str]) -> None:
    remote.main(args=list(words), prog_name="rs3gw", complete_var=COMPLETING)
