"""Gives the management commands of `catalog.NODE_HANDLERS` the arguments of their declarations.

With `--url`, the node reads values such as `7d`. A management command reads them itself, and so
adds its `readings`: argparse's keywords, such as `type`, by the name of an argument or option.
"""

from argparse import SUPPRESS, ArgumentParser
from collections.abc import Collection, Iterable, Mapping
from typing import Any

import click

from rs3gw.remote.catalog import NODE_HANDLERS
from rs3gw.remote.command_aliases import Switch
from rs3gw.remote.commands import remote

Readings = Mapping[str, Mapping[str, Any]]


def help_of(name: str) -> str:
    return remote.commands[name].help or ""


def add_steps(
    parser: ArgumentParser, name: str, readings: Readings
) -> Mapping[str, ArgumentParser]:
    """Add each step with its own options, and return their parsers. `step` is the chosen one."""
    steps = parser.add_subparsers(dest="step", required=not remote.commands[name].callback)
    parser.add_argument("--json", action="store_true", help="Print JSON.")
    for word, command in _steps_of(name).items():
        step = steps.add_parser(word, help=command.help)
        _add_params(step, command.params, readings)
        step.add_argument("--json", action="store_true", default=SUPPRESS, help="Print JSON.")
    return steps.choices


def add_options(
    parser: ArgumentParser, name: str, readings: Readings, *, either: Collection[str] = ()
) -> None:
    """Add the options of a command and all its steps, so that they may stand anywhere.

    Only one of the options `either` may be given.
    """
    params = list(remote.commands[name].params)
    if steps := _steps_of(name):
        parser.add_argument("step", nargs="?", choices=list(steps))
        params += [p for step in steps.values() for p in step.params if isinstance(p, click.Option)]
    _add_params(parser, {param.name: param for param in params}.values(), readings, either)
    parser.add_argument("--json", action="store_true", help="Print JSON.")


def _steps_of(name: str) -> dict[str, click.Command]:
    declared = getattr(remote.commands[name], "commands", {})
    return {step: declared[step] for step in NODE_HANDLERS[name].split()}


def _add_params(
    parser: ArgumentParser,
    params: Iterable[click.Parameter],
    readings: Readings,
    either: Collection[str] = (),
) -> None:
    choice = parser.add_mutually_exclusive_group() if either else parser
    for param in (one for one in params if one.expose_value):
        name = str(param.name).rstrip("_")
        words = param.opts if isinstance(param, click.Option) else [name]
        keywords = {**_keywords(param), **readings.get(name, {})}
        (choice if name in either else parser).add_argument(*words, **keywords)


def _keywords(param: click.Parameter) -> dict[str, Any]:
    if not isinstance(param, click.Option):
        return {} if param.required else {"nargs": "?"}
    if param.is_flag or isinstance(param, Switch):
        return {"help": param.help, "action": "store_true"}
    if param.multiple:
        return {"help": param.help, "action": "append", "default": []}
    return {"help": param.help, "default": param.default if isinstance(param.default, str) else ""}
