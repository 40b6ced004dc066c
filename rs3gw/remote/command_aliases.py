"""Lets commands for another node be spelled as the management commands of a node are."""

from collections.abc import Collection, Sequence

import click

from rs3gw.common.typed_values import FALSE_WORDS, TRUE_WORDS

# The value of a switch that has none. Not "": `--force="$UNSET"` must not turn it on.
NO_VALUE = "<alone>"


class Switch(click.Option):
    """A boolean option: `--force`, or with a value, `--force no`."""


class SwitchCommand(click.Command):
    """A command whose switches need no value."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        switches = {param.opts[0] for param in self.params if isinstance(param, Switch)}
        return super().parse_args(ctx, _fill_switch_values(args, switches))


class SubcommandGroup(click.Group):
    """A group whose subcommand may follow options, or be written as one: `jobs --pause NAME`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        params = [one for command in self.commands.values() for one in command.params]
        options = [one for one in params if isinstance(one, click.Option)]
        flags = {one.opts[0] for one in options if one.is_flag or isinstance(one, Switch)}
        return super().parse_args(ctx, _move_subcommand_first(args, self.commands, flags))


def _fill_switch_values(args: Sequence[str], switches: Collection[str]) -> list[str]:
    """Give each switch a value, so that it does not take the argument after it."""
    words = list(args)
    for at, word in enumerate(args):
        if word == "--":
            break
        following = args[at + 1].lower() if args[at + 1 :] else None
        if word in switches and following not in {"", *TRUE_WORDS, *FALSE_WORDS}:
            words[at] = f"{word}={NO_VALUE}"
    return words


def _move_subcommand_first(
    args: list[str], steps: Collection[str], flags: Collection[str]
) -> list[str]:
    """Move the subcommand to the front; `flags` are the options that take no value."""
    at = 0
    while at < len(args) and args[at] != "--":
        name, has_value, value = args[at].partition("=")
        if name.removeprefix("--") in steps:
            values = [value] if has_value else []
            return [name.removeprefix("--"), *args[:at], *values, *args[at + 1 :]]
        at += 2 if name.startswith("--") and not has_value and name not in flags else 1
    return args
