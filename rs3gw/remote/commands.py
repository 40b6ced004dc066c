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
from rs3gw.common.environment import env
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.private_file import write_durably
from rs3gw.remote import printing
from rs3gw.remote.client import Client, RemoteError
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
        command = super().get_command(ctx, cmd_name)
        if command is None and ctx.resilient_parsing and cmd_name in management_commands():
            return click.Command(cmd_name, help="Run on this machine's node.")
        return command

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


def _options() -> dict[str, Any]:
    """Return the options that all commands have, wherever they are on the line."""
    return click.get_current_context().find_root().ensure_object(dict)


def _store_option(ctx: click.Context, param: click.Parameter, value: Any) -> None:
    if value is not None and value is not False:
        ctx.find_root().ensure_object(dict)[param.name] = value


def _common_options(*, hidden: bool) -> list[click.Parameter]:
    def option(name: str, text: str, **more: Any) -> click.Option:
        return click.Option(
            [name], help=text, hidden=hidden, expose_value=False, callback=_store_option, **more
        )

    return [
        option("--url", f"The node, such as https://node:9000; default: {URL}."),
        option("--token", "API token. Prefer RS3GW_TOKEN: other users can see command lines."),
        option("--token-file", "A file with the token; default: RS3GW_TOKEN_FILE."),
        option("--ca-file", "CA certificate to trust, if the node's is not from a public CA."),
        option("--timeout", "Seconds to wait for an answer.", type=click.FloatRange(1, 3600)),
        click.Option(
            ["--json"], is_flag=True, help="Print JSON.", expose_value=False, callback=_store_option
        ),
    ]


def _is_json() -> bool:
    return bool(_options().get("json"))


def _client(*, needs_token: bool = True, seconds: float = 60) -> Client:
    """Return a client with the address and token from options, files or the environment."""
    options, token = _options(), ""
    url = options.get("url") or env.raw(URL)
    if not url:
        raise click.UsageError(f"Specify the node: --url https://node:9000, or set {URL}.")
    if needs_token:
        token = options.get("token") or _token_in_file() or env.raw("RS3GW_TOKEN") or ""
        if not token:
            raise click.UsageError("Set RS3GW_TOKEN_FILE; `rs3gw login` puts a token there.")
    seconds = options.get("timeout", seconds)
    return Client(url, token=token, ca_file=options.get("ca_file", ""), timeout_seconds=seconds)


def _token_in_file() -> str:
    file = _options().get("token_file")
    try:
        return Path(file).read_text(encoding="utf-8").strip() if file else ""
    except (OSError, UnicodeDecodeError) as error:
        raise RemoteError(f"The token file cannot be read: {error}") from None


def _print(answer: Any, lines: Callable[[Any], Iterable[str]]) -> None:
    if _is_json():
        click.echo(json.dumps(answer, indent=2, ensure_ascii=False))
    elif answer is not None:
        click.echo("\n".join(lines(answer)))


def _all_pages(client: Client, operation: Operation) -> Any:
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
    client = _client(seconds=operation.seconds)
    if operation.columns:
        columns = operation.columns.split()
        answer = _all_pages(client, operation)
        _print(answer, lambda rows: printing.table(_rows_in(rows, operation.rows), columns))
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
    _print(answer, printing.trace if operation.command == "trace" else printing.facts)


def _rows_in(answer: Any, name: str) -> Any:
    return answer if isinstance(answer, list) else answer[name]


def _flag(field: str) -> str:
    return "--" + field.replace("_", "-")


def _command(operation: Operation, name: str) -> click.Command:
    """Return the command of an operation, or a group if other commands begin with it."""
    params = [
        *(click.Argument([field]) for field in [*operation.in_path(), *operation.needs.split()]),
        *(click.Option([_flag(field)]) for field in operation.takes.split()),
        *(click.Option([_flag(field)], type=click.File("rb")) for field in operation.files.split()),
        *_common_options(hidden=True),
    ]

    def run(**given: Any) -> None:
        if not click.get_current_context().invoked_subcommand:
            _run(operation, given)

    more: dict[str, Any] = {"callback": run, "params": params, "help": operation.help}
    if any(other.command.startswith(f"{operation.command} ") for other in OPERATIONS):
        return click.Group(name, invoke_without_command=True, **more)
    return click.Command(name, **more)


def _add_to(parent: click.Group, *params: click.Parameter) -> Callable[[Callable[..., None]], None]:
    """Add a function as a command; its docstring is the help text."""

    def add(function: Callable[..., None]) -> None:
        name = function.__name__.removeprefix("_")
        parent.command(name, params=[*params, *_common_options(hidden=True)])(function)

    return add


remote = _Commands(
    "rs3gw",
    params=_common_options(hidden=False),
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
_PRUNE = click.Option(["--prune"], is_flag=True, help="Remove what the file does not list.")


@_add_to(config, click.Option(["-o", "--output"], type=click.Path(dir_okay=False, writable=True)))
def _export(output: str | None) -> None:
    """Write the configuration as YAML, without secrets."""
    if _is_json():
        _print(_client().ask("GET", "/api/config/"), printing.facts)
        return
    text = _client().ask("GET", "/api/config/", query={"format": "yaml"}, allows_bytes=True)
    with click.open_file(output or "-", "wb") as target:
        target.write(text)


@_add_to(config, _FILE, _PRUNE)
def _plan(file: TextIO, *, prune: bool) -> None:
    """Show what a file would change; the exit status is 2 if there are changes."""
    wanted = {"configuration": _text_of(file), "prune": prune}
    answer = _client().ask("POST", "/api/config/plan/", body=wanted)
    _print(answer, printing.plan)
    if answer["changes"]:
        click.get_current_context().exit(DIFFERS_STATUS)


@_add_to(
    config,
    _FILE,
    _PRUNE,
    click.Option(["--yes"], is_flag=True, help="Do not ask for confirmation."),
)
def _apply(file: TextIO, *, prune: bool, yes: bool) -> None:
    """Show what a file would change, ask, and apply it."""
    client = _client()
    wanted = {"configuration": _text_of(file), "prune": prune}
    plan = client.ask("POST", "/api/config/plan/", body=wanted)
    if not _is_json():
        _print(plan, printing.plan)
    if plan["changes"] and not yes:
        if _is_json() or file is sys.stdin or not sys.stdin.isatty():
            raise RemoteError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
        if not click.confirm(f"Make these changes at {client.url}?"):
            raise RemoteError("Nothing was changed.")
    named = [change["values"].get("secret_from_env") for change in plan["changes"]]
    names = [value["after"] for value in named if value and value["after"]]
    secrets = {name: secret for name in names if (secret := env.raw(name))}
    answer = client.ask("POST", "/api/config/apply/", body={**wanted, "secrets": secrets})
    if not _is_json() and answer["changes"] != plan["changes"]:
        click.echo("The region changed in the meantime. These changes were applied:")
        _print(answer, printing.plan)
    else:
        _print(answer, lambda done: [f"Done: {len(done['changes'])} changed."])


@_add_to(remote, click.Option(["--user"], prompt="Name", help="A staff user of the node."))
def _login(user: str) -> None:
    """Get a token for a name and password, and store it in the token file."""
    file = _options().get("token_file") or os.environ.get("RS3GW_TOKEN_FILE")
    if not file:
        raise click.UsageError(
            "Specify where to store the token: --token-file, or RS3GW_TOKEN_FILE."
        )
    client = _client(needs_token=False)
    label = f"rs3gw on {platform.node()}"[:LABEL_CHARS_MAX]
    body = {"username": user, "password": _read_secret("Password"), "name": label}
    try:
        answer = client.ask("POST", "/api/token/", body=body)
    except RemoteError as error:
        if error.code != "SecondFactorNeeded":
            raise
        body["code"] = _read_secret("Code of the second factor")
        answer = client.ask("POST", "/api/token/", body=body)
    try:
        write_durably(Path(file), answer["token"])
    except OSError as error:
        raise RemoteError(f"The token file cannot be written: {error}") from None
    click.echo(f"{file} has a token for {client.url}.", err=True)


def _read_secret(what: str) -> str:
    return str(click.prompt(what, hide_input=sys.stdin.isatty(), err=True))


@_add_to(
    remote,
    click.Argument(["method"], type=click.Choice(METHODS, case_sensitive=False)),
    click.Argument(["path"]),
    click.Argument(["fields"], nargs=-1, metavar="[FIELD=TEXT | FIELD:=JSON]..."),
    click.Option(["--data"], type=click.File("rb"), help="A file to send as it is."),
)
def _api(method: str, path: str, fields: tuple[str, ...], data: BinaryIO | None) -> None:
    """Send any request; `rs3gw routes` lists them. Fields of a GET become its query."""
    values = dict(_pair(field) for field in fields)
    is_query = method == "GET" or data is not None
    answer = _client().ask(
        method,
        quote(path if path.startswith("/") else f"/api/{path}", safe="/%?&=+,:;@~"),
        query=values if is_query else None,
        body=data.read() if data else None if is_query else values,
        allows_bytes=True,
    )
    if isinstance(answer, bytes):
        click.echo(answer, nl=False)
    elif answer is not None:
        click.echo(json.dumps(answer, indent=2, ensure_ascii=False))


@_add_to(remote, click.Argument(["word"], default=""))
def _routes(word: str) -> None:
    """List the requests for `rs3gw api`; with a word, only those that contain it."""
    paths = _client().ask("GET", "/api/schema/", query={"format": "json"})["paths"]
    rows = [
        {"method": method.upper(), "path": path, "does": spec.get("description", "").split("\n")[0]}
        for path, methods in paths.items()
        for method, spec in methods.items()
        if method.upper() in METHODS
    ]
    matching = [row for row in rows if word.lower() in " ".join(row.values()).lower()]
    _print(matching, lambda lines: printing.table(lines, ("method", "path", "does")))


@_add_to(remote, click.Argument(["shell"], type=click.Choice(["bash", "zsh", "fish"])))
def _completion(shell: str) -> None:
    """Print the shell completion; `docs/command-line.md` says where it goes."""
    completion = get_completion_class(shell)
    assert completion is not None
    click.echo(completion(remote, {}, "rs3gw", COMPLETING).source())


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


def run(args: Sequence[str]) -> None:
    remote.main(args=list(args), prog_name="rs3gw", complete_var=COMPLETING)
