"""`rs3gw config`: the region's configuration as a file."""

import sys
from typing import BinaryIO

import click

from rs3gw.common.environment import env
from rs3gw.remote import invocation, printing
from rs3gw.remote.client import RemoteError
from rs3gw.remote.declaring import YES, procedure

DIFFERS_STATUS = 2
_FILE = click.Argument(["file"], type=click.File("rb"))
_PRUNE = click.Option(["--prune"], is_flag=True, help="Remove what the file does not list.")


@procedure(
    "config export",
    click.Option(
        ["-o", "--output"],
        type=click.Path(dir_okay=False, writable=True),
        help="Default: standard output.",
    ),
)
def export_file(output: str | None) -> None:
    """Write the configuration as YAML, without secrets."""
    if invocation.is_json():
        invocation.show(invocation.api().send("GET", "/api/config/"), printing.field_lines)
        return
    text = invocation.api().send("GET", "/api/config/", query={"format": "yaml"}, allows_bytes=True)
    with click.open_file(output or "-", "wb") as target:
        target.write(text)


@procedure("config plan", _FILE, _PRUNE)
def plan_file(file: BinaryIO, *, prune: bool) -> None:
    """Show what a file would change; the exit status is 2 if there are changes."""
    wanted = {"configuration": invocation.read_file(file), "prune": prune}
    response = invocation.api().send("POST", "/api/config/plan/", body=wanted)
    invocation.show(response, printing.plan)
    if response["changes"]:
        click.get_current_context().exit(DIFFERS_STATUS)


@procedure("config apply", _FILE, _PRUNE, YES)
def apply_file(file: BinaryIO, *, prune: bool, yes: bool) -> None:
    """Show what a file would change, ask, and apply it."""
    client = invocation.api()
    wanted = {"configuration": invocation.read_file(file), "prune": prune}
    plan = client.send("POST", "/api/config/plan/", body=wanted)
    if not invocation.is_json():
        invocation.show(plan, printing.plan)
    if plan["changes"] and not yes:
        if invocation.is_json() or file is sys.stdin.buffer or not sys.stdin.isatty():
            raise RemoteError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
        if not click.confirm(f"Make these changes at {client.url}?"):
            raise RemoteError("Nothing was changed.")
    named = [
        change["values"].get(field)
        for change in plan["changes"]
        for field in ("secret_from_env", "token_from_env", "key_from_env")
    ]
    names = [value["after"] for value in named if value and value["after"]]
    secrets = {name: secret for name in names if (secret := env.raw_value(name))}
    response = client.send("POST", "/api/config/apply/", body={**wanted, "secrets": secrets})
    if not invocation.is_json() and response["changes"] != plan["changes"]:
        click.echo("The region changed in the meantime. These changes were applied:")
        invocation.show(response, printing.plan)
    else:
        invocation.show(response, lambda done: [f"Done: {len(done['changes'])} changed."])


COMMANDS = (export_file, plan_file, apply_file)
