"""Other spellings of a command line: switches, steps as options, and what argparse accepted."""

import os
import sys
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import click

from rs3gw.command_line import catalog
from rs3gw.common import typed_fields
from rs3gw.common.typed_values import FALSE_WORDS, TRUE_WORDS, Unreadable

# The value of a switch that has none. Not "": `--force="$UNSET"` must not turn it on.
NO_VALUE = "<alone>"
# In `Context.meta`: the step was written as an option.
STEP_AS_OPTION = "rs3gw.step_as_option"
_HIDDEN: Mapping[str, Any] = {"hidden": True, "expose_value": False}
_DJANGO_FLAGS = ("--no-color", "--force-color", "--skip-checks", "--traceback")
# Options that each step of a command takes, also where they mean nothing.
_OF_EVERY_STEP = {"failover": ("--yes", "--hold-seconds"), "drill": ("--other-region",)}
# The values that a command of `catalog.MANAGEMENT_NAMES` reads itself, by `command option`.
_VALUES: Mapping[str, typed_fields.Unit | tuple[str, ...]] = {
    **dict.fromkeys(
        ("alerts seconds", "alerts for", "join_token expires"), typed_fields.SETTING_SECONDS
    ),
    **dict.fromkeys(
        ("drill rpo_seconds", "drill rto_seconds", "failover hold_seconds"), typed_fields.SECONDS
    ),
    "mirror expires_seconds": typed_fields.SECONDS,
    **dict.fromkeys(("import_bucket limit", "import_minio limit"), typed_fields.SETTING_RATE),
    **dict.fromkeys(("disks limit", "what_if limit"), typed_fields.RATE),
    **dict.fromkeys(("disks after", "conflicts limit"), typed_fields.COUNT),
    "conflicts state": ("", "open", "auto", "resolved"),
    "import_bucket addressing": ("", "path", "virtual"),
    "mirror writes": ("main", "both"),
}


class Switch(click.Option):
    """A boolean option: `--force`, or with a value, `--force no`."""


class SwitchCommand(click.Command):
    """A command whose switches need no value."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        # The words after a step are the step's.
        has_step = isinstance(self, click.Group) and args and args[0] in self.commands
        if catalog.has_management_name(ctx.command_path.partition(" ")[2]) and not has_step:
            args = _spell_out(args, self.params)
        switches = {param.opts[0] for param in self.params if isinstance(param, Switch)}
        return super().parse_args(ctx, _fill_switch_values(args, switches))


class SubcommandGroup(click.Group, SwitchCommand):
    """A group whose subcommand may follow options, or be written as one: `jobs --pause NAME`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        params = [one for command in self.commands.values() for one in command.params]
        options = [one for one in params if isinstance(one, click.Option)]
        flags = {one.opts[0] for one in options if one.is_flag or isinstance(one, Switch)}
        moved = _move_subcommand_first(args, self.commands, flags)
        ctx.meta[STEP_AS_OPTION] = bool(moved) and moved[0] not in args
        return super().parse_args(ctx, moved)


def ignored_options(command: str, params: Sequence[click.Parameter]) -> list[click.Parameter]:
    """Return the options without effect that a command of `catalog.MANAGEMENT_NAMES` takes."""
    own = {name for param in params for name in param.opts}
    shared = [
        name for name in _OF_EVERY_STEP.get(command.split(maxsplit=1)[0], ()) if name not in own
    ]
    return [
        click.Option(names, is_flag=names[0] in (*_DJANGO_FLAGS, "--yes"), **_HIDDEN)
        for names in (["--verbosity", "-v"], *([name] for name in (*_DJANGO_FLAGS, *shared)))
    ]


def settings_options() -> list[click.Parameter]:
    """Return Django's options that choose the module of settings, for the same commands."""
    return [
        click.Option(["--settings"], callback=_use_settings, **_HIDDEN),
        click.Option(["--pythonpath"], callback=_add_to_path, **_HIDDEN),
    ]


def _use_settings(_ctx: click.Context, _param: click.Parameter, module: str | None) -> None:
    if module:
        os.environ["DJANGO_SETTINGS_MODULE"] = module


def _add_to_path(_ctx: click.Context, _param: click.Parameter, folder: str | None) -> None:
    if folder:
        sys.path.insert(0, folder)


def read_values(command: str, params: Mapping[str, Any]) -> dict[str, Any]:
    """Read the `_VALUES` of a line; a wrong one ends the command with status 2, not the API's 1."""
    read = dict(params)
    for name, text in params.items():
        kind = _VALUES.get(f"{command.split(maxsplit=1)[0]} {name}")
        if kind is None or not isinstance(text, str):
            continue
        try:
            if kind is typed_fields.SETTING_SECONDS:
                read[name] = str(typed_fields.SETTING_SECONDS.number(text))
            elif not isinstance(kind, tuple):
                read[name] = str(kind.whole_number(text))
            elif text not in kind:
                raise Unreadable(f"Write one of {', '.join(filter(None, kind))}.")
        except Unreadable as error:
            raise click.BadParameter(str(error), param_hint=name.replace("_", "-")) from None
    return read


def _spell_out(args: Sequence[str], params: Sequence[click.Parameter]) -> list[str]:
    """Complete each option that is the beginning of only one: `--dry` is `--dry-run`."""
    words = list(args)
    shown = (one for one in params if isinstance(one, click.Option) and not one.hidden)
    options = [name for one in shown for name in one.opts]
    for at, word in enumerate(args):
        if word == "--":
            break
        name, equals, value = word.partition("=")
        meant = [one for one in options if one.startswith(name)]
        # `--node` was added later, and must not make an abbreviation ambiguous that scripts may
        # use: `leave --no` still means `--no-wait`.
        meant = [one for one in meant if one != "--node"] or meant
        if name.startswith("--") and len(meant) == 1:
            words[at] = meant[0] + equals + value
    return words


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
