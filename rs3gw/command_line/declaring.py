"""Declares commands that are functions, and the options that all commands have."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import click

from rs3gw.common import typed_fields

TIMEOUT_SECONDS_MAX = 3600
YES = click.Option(["--yes"], is_flag=True, help="Do not ask for confirmation.")


@dataclass(frozen=True, slots=True)
class Procedure:
    """A command that a function carries out; its docstring is the help text."""

    command: str
    params: tuple[click.Parameter, ...]
    function: Callable[..., None]


def procedure(command: str, *params: click.Parameter) -> Callable[[Callable[..., None]], Procedure]:
    return lambda function: Procedure(command, params, function)


def option(name: str, text: str, *, default: str = "", **more: Any) -> click.Option:
    return click.Option([name], help=text, default=default, **more)


def flag(name: str, text: str) -> click.Option:
    return click.Option([name], help=text, is_flag=True)


def common_options() -> list[click.Parameter]:
    """Return the options that may stand anywhere on a line; the help page describes them all."""
    stored: dict[str, Any] = {"expose_value": False, "callback": _store_option}
    return [
        click.Option(
            ["--url"], help="Act on that node, not on this machine's.", metavar="URL", **stored
        ),
        *(
            click.Option([name], hidden=True, **stored)
            for name in ("--token", "--token-file", "--ca-file")
        ),
        click.Option(["--timeout"], hidden=True, type=_parse_timeout, **stored),
        click.Option(["--json"], is_flag=True, help="Print JSON.", **stored),
    ]


def _store_option(ctx: click.Context, param: click.Parameter, value: Any) -> None:
    if value is not None and value is not False:
        ctx.find_root().ensure_object(dict)[param.name] = value


def _parse_timeout(text: str) -> float:
    seconds = typed_fields.SECONDS.number(text)
    if not 1 <= seconds <= TIMEOUT_SECONDS_MAX:
        raise ValueError("Write a duration from 1 s to 1 h.")
    return seconds
