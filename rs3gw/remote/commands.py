"""The commands for another node, generated from the table of operations."""

import base64
import json
import os
import platform
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, BinaryIO, cast
from urllib.parse import parse_qsl, quote, urlsplit

import click
from click.shell_completion import get_completion_class

import rs3gw
from rs3gw.common import typed_fields
from rs3gw.common.environment import env
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.json_text import read_json
from rs3gw.common.private_file import write_durably
from rs3gw.common.text_files import BOM, UnreadableFile, decode_text, read_text
from rs3gw.remote import printing
from rs3gw.remote.client import Client, RemoteError
from rs3gw.remote.command_aliases import NO_VALUE, SubcommandGroup, Switch, SwitchCommand
from rs3gw.remote.operations import COMPLETION_VARIABLE, OPERATIONS, OPTIONS, URL, Operation

ROWS = 1000
LABEL_CHARS_MAX = 100
DIFFERS_STATUS = 2
METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
TIMEOUT_SECONDS_MAX = 3600
_YES = click.Option(["--yes"], is_flag=True, help="Do not ask for confirmation.")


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


def _parse_count(text: str) -> int:
    return max(1, typed_fields.COUNT.whole_number(text))


def _parse_timeout(text: str) -> float:
    seconds = typed_fields.SECONDS.number(text)
    if not 1 <= seconds <= TIMEOUT_SECONDS_MAX:
        raise ValueError("Write a duration from 1 s to 1 h.")
    return seconds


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
        option(
            "--timeout", "How long to wait, such as 90s or 5m.", type=_parse_timeout, metavar="TIME"
        ),
        click.Option(
            ["--json"], is_flag=True, help="Print JSON.", expose_value=False, callback=_store_option
        ),
    ]


def _is_json() -> bool:
    return bool(_options().get("json"))


def _client(*, needs_token: bool = True, seconds: float = 60) -> Client:
    """Return a client with the address and token from options, files or the environment."""
    options, token = _options(), ""
    url = options.get("url") or env.raw_value(URL)
    if not url:
        raise click.UsageError(f"Specify the node: --url https://node:9000, or set {URL}.")
    if needs_token:
        token = options.get("token") or _token_in_file() or env.raw_value("RS3GW_TOKEN") or ""
        if not token:
            raise click.UsageError("Set RS3GW_TOKEN_FILE; `rs3gw login` puts a token there.")
    seconds = options.get("timeout", seconds)
    return Client(url, token=token, ca_file=options.get("ca_file", ""), timeout_seconds=seconds)


def _token_in_file() -> str:
    file = _options().get("token_file")
    try:
        return decode_text(Path(file).read_bytes()).strip() if file else ""
    except (OSError, UnicodeDecodeError) as error:
        raise RemoteError(f"The token file cannot be read: {error}") from None


def _print(response: Any, lines: Callable[[Any], Iterable[str]]) -> None:
    if _is_json():
        click.echo(json.dumps(response, indent=2, ensure_ascii=False))
    elif response is not None:
        click.echo("\n".join(lines(response)))


def _all_pages(client: Client, operation: Operation, filters: Mapping[str, Any]) -> Any:
    """Return the rows of a list; with a `limit`, only that many."""
    query: Mapping[str, Any] = {"limit": ROWS, **filters}
    response = client.send("GET", operation.path, query=query)
    if not isinstance(response, Mapping) or "next" not in response:
        return response
    rows, limit = response["results"], filters.get("limit")
    while response["next"] and (limit is None or len(rows) < limit):
        query = dict(parse_qsl(urlsplit(response["next"]).query))
        response = client.send("GET", operation.path, query=query)
        rows += response["results"]
    return rows[:limit]


def _request_fields(operation: Operation, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a request. The node reads text such as `7d` or `yes` in them."""
    names = operation.options()
    fields = {names.get(name, name): value for name, value in given.items() if value is not None}
    for name in fields.keys() & operation.switches.split():
        fields[name] = True if fields[name] == NO_VALUE else fields[name]
    for name in fields.keys() & operation.files.split():
        file = fields.pop(name)
        if name.endswith("_file"):
            fields[name.removesuffix("_file")] = _read_file(file).strip()
        else:
            fields[name] = base64.b64encode(file.read()).decode()
    if "policy" in fields:
        fields["policy"] = _read_policy(fields["policy"])
    return {**fields, **operation.fixed}


def _read_policy(given: str) -> str:
    """Return a policy that is given as JSON, as the name of a file, or as `-` for stdin."""
    text = given.removeprefix(BOM)
    name = text.removeprefix("file://")
    if not text.strip() or "{" in text:
        return text
    try:
        with click.open_file(name, "rb") as file:
            return _read_file(cast("BinaryIO", file))
    except OSError as error:
        raise RemoteError(f"Give the policy as JSON or as a file: {error}") from None


def _run(operation: Operation, given: dict[str, Any]) -> None:
    client = _client(seconds=operation.seconds)
    is_confirmed = given.pop("yes", False)
    # Only a bare `--force` prompts, as on a node. Scripts say `--force true` and never did.
    must_prompt = given.get("force") == NO_VALUE and not is_confirmed and sys.stdin.isatty()
    if must_prompt and not click.confirm("Writes may be lost. Force the fail-over?", err=True):
        raise RemoteError("Nothing was changed.")
    fields = _request_fields(operation, given)
    if operation.columns:
        columns = operation.columns.split()
        response = _all_pages(client, operation, fields)
        _print(response, lambda rows: printing.table(_rows_in(rows, operation.rows), columns))
        return
    path = operation.path
    for name in operation.in_path():
        path = path.replace(f"{{{name}}}", quote(fields.pop(name), safe=""))
    if operation.method == "GET":
        response = client.send("GET", path, query=fields)
    else:
        response = client.send(operation.method, path, body=fields)
    _print(response, printing.BY_COMMAND.get(operation.command, printing.field_lines))


def _rows_in(response: Any, name: str) -> Any:
    return response if isinstance(response, list) else response[name]


def _flag(field: str) -> str:
    return "--" + field.replace("_", "-")


def _argument(field: str) -> click.Argument:
    # An argument and an option of the same name, such as --token, would share their value.
    name = f"{field}_" if _flag(field) in OPTIONS else field
    return click.Argument([name], metavar=field.upper())


def _command(operation: Operation, name: str) -> click.Command:
    """Return the command of an operation, or a group if other commands begin with it."""
    params = [
        *map(_argument, [*operation.in_path(), *operation.needs.split()]),
        *(click.Argument([field], required=False) for field in operation.optional.split()),
        *(
            click.Option([_flag(option)], type=_parse_count if option == "limit" else None)
            for option in operation.options()
        ),
        *(Switch([_flag(field)], metavar="[yes|no]") for field in operation.switches.split()),
        *([_YES] if "force" in operation.switches else []),
        *(click.Option([_flag(field)], type=click.File("rb")) for field in operation.files.split()),
        *_common_options(hidden=True),
    ]

    def run(**given: Any) -> None:
        if not click.get_current_context().invoked_subcommand:
            _run(operation, {name.rstrip("_"): value for name, value in given.items()})

    more: dict[str, Any] = {"callback": run, "params": params, "help": operation.help}
    if any(other.command.startswith(f"{operation.command} ") for other in OPERATIONS):
        return SubcommandGroup(name, invoke_without_command=True, **more)
    return SwitchCommand(name, **more)


def _subcommand_of(
    parent: click.Group, *params: click.Parameter
) -> Callable[[Callable[..., None]], None]:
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


@_subcommand_of(
    cast("click.Group", remote.commands["conflicts"]),
    click.Argument(["conflict"], default=""),
    click.Option(["--keep"], default="newest", help="A write, or a rule such as largest."),
    click.Option(["--others-to"], default="", help="An unused key for the other version."),
    click.Option(["--bucket"], default="", help="All conflicts in this bucket that wait."),
    click.Option(["--prefix"], default="", help="Only keys with this prefix."),
    click.Option(["--limit"], default="100", help="Maximum number to decide."),
)
def _resolve(conflict: str, keep: str, others_to: str, **many: str) -> None:
    """Decide one conflict, or many in a bucket."""
    if bool(conflict) == bool(many["bucket"]):
        raise click.UsageError("Name one conflict, or a bucket with --bucket.")
    if conflict:
        path, body = f"{quote(conflict, safe='')}/keep", {"write": keep, "others_to": others_to}
    else:
        path, body = "settle", {**many, "rule": keep}
    response = _client().send("POST", f"/api/conflicts/{path}/", body=body)
    _print(response, printing.field_lines)
    if response.get("failed"):
        click.get_current_context().exit(1)


config = click.Group("config", help="Keep the region's configuration in a file.")
remote.add_command(config)
_FILE = click.Argument(["file"], type=click.File("rb"))
_PRUNE = click.Option(["--prune"], is_flag=True, help="Remove what the file does not list.")


@_subcommand_of(
    config, click.Option(["-o", "--output"], type=click.Path(dir_okay=False, writable=True))
)
def _export(output: str | None) -> None:
    """Write the configuration as YAML, without secrets."""
    if _is_json():
        _print(_client().send("GET", "/api/config/"), printing.field_lines)
        return
    text = _client().send("GET", "/api/config/", query={"format": "yaml"}, allows_bytes=True)
    with click.open_file(output or "-", "wb") as target:
        target.write(text)


@_subcommand_of(config, _FILE, _PRUNE)
def _plan(file: BinaryIO, *, prune: bool) -> None:
    """Show what a file would change; the exit status is 2 if there are changes."""
    wanted = {"configuration": _read_file(file), "prune": prune}
    response = _client().send("POST", "/api/config/plan/", body=wanted)
    _print(response, printing.plan)
    if response["changes"]:
        click.get_current_context().exit(DIFFERS_STATUS)


@_subcommand_of(config, _FILE, _PRUNE, _YES)
def _apply(file: BinaryIO, *, prune: bool, yes: bool) -> None:
    """Show what a file would change, ask, and apply it."""
    client = _client()
    wanted = {"configuration": _read_file(file), "prune": prune}
    plan = client.send("POST", "/api/config/plan/", body=wanted)
    if not _is_json():
        _print(plan, printing.plan)
    if plan["changes"] and not yes:
        if _is_json() or file is sys.stdin.buffer or not sys.stdin.isatty():
            raise RemoteError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
        if not click.confirm(f"Make these changes at {client.url}?"):
            raise RemoteError("Nothing was changed.")
    named = [
        change["values"].get(field)
        for change in plan["changes"]
        for field in ("secret_from_env", "token_from_env")
    ]
    names = [value["after"] for value in named if value and value["after"]]
    secrets = {name: secret for name in names if (secret := env.raw_value(name))}
    response = client.send("POST", "/api/config/apply/", body={**wanted, "secrets": secrets})
    if not _is_json() and response["changes"] != plan["changes"]:
        click.echo("The region changed in the meantime. These changes were applied:")
        _print(response, printing.plan)
    else:
        _print(response, lambda done: [f"Done: {len(done['changes'])} changed."])


@_subcommand_of(remote, click.Option(["--user"], prompt="Name", help="A staff user of the node."))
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


def _read_secret(what: str) -> str:
    return str(click.prompt(what, hide_input=sys.stdin.isatty(), err=True))


@_subcommand_of(
    remote,
    click.Argument(["method"], type=click.Choice(METHODS, case_sensitive=False)),
    click.Argument(["path"]),
    click.Argument(["fields"], nargs=-1, metavar="[FIELD=TEXT | FIELD:=JSON]..."),
    click.Option(["--data"], type=click.File("rb"), help="A file to send as it is."),
)
def _api(method: str, path: str, fields: tuple[str, ...], data: BinaryIO | None) -> None:
    """Send any request; `rs3gw routes` lists them. Fields of a GET become its query."""
    values = dict(_parse_field(field) for field in fields)
    is_query = method == "GET" or data is not None
    response = _client().send(
        method,
        quote(path if path.startswith("/") else f"/api/{path}", safe="/%?&=+,:;@~"),
        query=values if is_query else None,
        body=data.read() if data else None if is_query else values,
        allows_bytes=True,
    )
    if isinstance(response, bytes):
        click.echo(response, nl=False)
    elif response is not None:
        click.echo(json.dumps(response, indent=2, ensure_ascii=False))


@_subcommand_of(remote, click.Argument(["word"], default=""))
def _routes(word: str) -> None:
    """List the requests for `rs3gw api`; with a word, only those that contain it."""
    paths = _client().send("GET", "/api/schema/", query={"format": "json"})["paths"]
    rows = [
        {"method": method.upper(), "path": path, "does": spec.get("description", "").split("\n")[0]}
        for path, methods in paths.items()
        for method, spec in methods.items()
        if method.upper() in METHODS
    ]
    matching = [row for row in rows if word.lower() in " ".join(row.values()).lower()]
    _print(matching, lambda lines: printing.table(lines, ("method", "path", "does")))


@_subcommand_of(remote, click.Argument(["shell"], type=click.Choice(["bash", "zsh", "fish"])))
def _completion(shell: str) -> None:
    """Print the shell completion; `docs/reference/command-line.md` says where it goes."""
    completion = get_completion_class(shell)
    assert completion is not None
    click.echo(completion(remote, {}, "rs3gw", COMPLETION_VARIABLE).source())


def _read_file(file: BinaryIO) -> str:
    try:
        return read_text(file)
    except UnreadableFile as error:
        raise RemoteError(f"{file.name} cannot be read: {error}") from None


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


def run(args: Sequence[str]) -> None:
    remote.main(args=list(args), prog_name="rs3gw", complete_var=COMPLETION_VARIABLE)
