"""`rs3gw config`: the region's configuration as a file."""

import os
import stat
import sys
from typing import BinaryIO

import click

from rs3gw.command_line import invocation, node_formats, printing
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import YES, procedure
from rs3gw.command_line.invocation import Reader
from rs3gw.common.environment import env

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
    if output or not invocation.is_json():
        _write_yaml(output or "-")
    if invocation.is_json():
        invocation.show(invocation.api().send("GET", "/api/config/"), printing.field_lines)


def _write_yaml(output: str) -> None:
    try:
        # Opened first: on a node, root then becomes the node's user. Emptied only after a success.
        with click.open_file(output, "ab") as target:
            query = {"format": "yaml"}
            text = invocation.api().send("GET", "/api/config/", query=query, allows_bytes=True)
            if output != "-" and stat.S_ISREG(os.fstat(target.fileno()).st_mode):
                target.truncate(0)
            target.write(text)
    except OSError as error:
        raise RemoteError(f"{output} cannot be written: {error}") from None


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
    wanted = {"configuration": invocation.read_file(file), "prune": prune}
    client = invocation.api()
    plan = client.send("POST", "/api/config/plan/", body=wanted)
    is_on_node = invocation.reader() is Reader.SCRIPT_ON_NODE
    plan_lines = node_formats.config_plan if is_on_node else printing.plan
    must_ask = plan["changes"] and not yes
    can_ask = sys.stdin.isatty() and file is not sys.stdin.buffer and not invocation.is_json()
    if can_ask or not (must_ask and is_on_node):
        invocation.tell(plan_lines(plan))
    if must_ask and not can_ask:
        raise RemoteError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
    if must_ask:
        invocation.ask(f"Make these changes at {client.url}?")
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
