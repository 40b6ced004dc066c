"""The tree of all commands, made from operations, procedures and the catalog."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from inspect import getdoc
from typing import Any

import click

from rs3gw.command_line import (
    catalog,
    command_aliases,
    help_page,
    invocation,
    operation_commands,
)
from rs3gw.command_line.client import LocalNode
from rs3gw.command_line.command_aliases import SubcommandGroup, SwitchCommand
from rs3gw.command_line.declaring import Procedure, common_options
from rs3gw.command_line.operations import OPERATIONS
from rs3gw.command_line.procedures import (
    api_commands,
    backlog_commands,
    backup_commands,
    bucket_commands,
    config_commands,
    failover_commands,
    finding_commands,
    former_commands,
    job_commands,
    node_commands,
    protection_commands,
    rehearsal_commands,
    repair_commands,
    restore_commands,
    takeover_commands,
)
from rs3gw.command_line.routing import COMPLETION_VARIABLE, asks_for_all_commands
from rs3gw.common import terminal
from rs3gw.common.errors import Rs3gwError

PROCEDURES: Sequence[Procedure] = (
    *api_commands.COMMANDS,
    *backup_commands.COMMANDS,
    *rehearsal_commands.COMMANDS,
    *restore_commands.COMMANDS,
    *bucket_commands.COMMANDS,
    *config_commands.COMMANDS,
    *failover_commands.COMMANDS,
    *finding_commands.COMMANDS,
    *former_commands.COMMANDS,
    *job_commands.COMMANDS,
    *backlog_commands.COMMANDS,
    *node_commands.COMMANDS,
    *protection_commands.COMMANDS,
    *repair_commands.COMMANDS,
    *takeover_commands.COMMANDS,
)


class _Commands(click.Group):
    def get_help(self, ctx: click.Context) -> str:
        return help_page.render()

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if asks_for_all_commands(args) and not ctx.resilient_parsing:
            click.echo(help_page.render_all())
            ctx.exit()
        return super().parse_args(ctx, args)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        command = super().get_command(ctx, cmd_name)
        if command is not None or ctx.resilient_parsing:
            return command
        name = catalog.FORMER_NAMES.get(cmd_name)
        if name is None:
            ctx.fail(help_page.no_such_command(cmd_name))
        if name in catalog.ON_MACHINE:
            invocation.refuse_elsewhere(name)
        raise click.UsageError(f"With --url, use today's name of {cmd_name}: rs3gw {name}")

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command; an expected error ends it with status 1."""
        try:
            return super().invoke(ctx)
        except Rs3gwError as error:
            raise click.ClickException(_fitted(error.message)) from None
        except click.UsageError as error:
            is_help = isinstance(error, click.exceptions.NoArgsIsHelpError)
            shown = (
                error if is_help else click.UsageError(_fitted(error.format_message()), error.ctx)
            )
            # Status 2 of `config plan` says that there are changes.
            if ctx.invoked_subcommand != "config":
                raise shown from None
            shown.show()
            ctx.exit(1)


def _fitted(message: str) -> str:
    return terminal.wrap_error(f"Error: {message}").removeprefix("Error:").removeprefix(" ")


def _call(function: Callable[..., None], /, **params: Any) -> None:
    if click.get_current_context().invoked_subcommand:
        return
    if invocation.is_management_line():
        params = command_aliases.read_values(invocation.command_name(), params)
    function(**params)


def _refuse_elsewhere(name: str, **_: Any) -> None:
    invocation.refuse_elsewhere(name)


def _declarations() -> dict[str, dict[str, Any]]:
    """Return what makes each command, by its full name."""
    found: dict[str, dict[str, Any]] = {}
    for operation in OPERATIONS:
        found[operation.command] = {
            "callback": partial(_call, partial(operation_commands.run, operation)),
            "params": operation_commands.params_of(operation),
            "help": operation.help,
        }
    for one in PROCEDURES:
        found[one.command] = {
            "callback": partial(_call, one.function),
            "params": one.params,
            "help": getdoc(one.function),
        }
    for name, text in catalog.ON_MACHINE.items():
        found[name] = {
            "callback": partial(_refuse_elsewhere, name),
            "help": f"{text} Only on the machine.",
            "context_settings": {"ignore_unknown_options": True, "allow_extra_args": True},
            "add_help_option": False,
        }
    return found | {former: found[name] for former, name in catalog.SAME_AS.items()}


def _add_commands(parent: click.Group, prefix: str, declared: Mapping[str, dict[str, Any]]) -> None:
    names = (name.removeprefix(prefix).split()[0] for name in declared if name.startswith(prefix))
    for word in dict.fromkeys(names):
        name = prefix + word
        given = dict(declared.get(name) or {"help": f"{catalog.SUMMARIES.get(name, name)}."})
        given["params"] = [*given.get("params", ()), *common_options()]
        if catalog.has_management_name(name):
            given["params"] += command_aliases.ignored_options(name, given["params"])
            given["params"] += command_aliases.settings_options()
        given["hidden"] = name in catalog.FORMER_NAMES
        given["short_help"] = given["help"].partition("\n")[0]
        if any(other.startswith(f"{name} ") for other in declared):
            usage = "[STEP]" if name in declared else "STEP"
            group = SubcommandGroup(
                word, invoke_without_command=name in declared, subcommand_metavar=usage, **given
            )
            _add_commands(group, f"{name} ", declared)
            parent.add_command(group)
        else:
            parent.add_command(SwitchCommand(word, **given))


remote = _Commands(
    "rs3gw",
    params=common_options(),
    context_settings={
        "help_option_names": ["--help", "-h"],
        "max_content_width": terminal.COLUMNS_MAX,
    },
)
_add_commands(remote, "", _declarations())


def run(args: Sequence[str], open_local: Callable[[str], LocalNode] | None) -> None:
    """Run a command. `open_local` gives the API of this machine's node, if no other is named."""
    remote.main(
        args=list(args),
        prog_name="rs3gw",
        complete_var=COMPLETION_VARIABLE,
        obj={invocation.OPEN_LOCAL: open_local},
    )
