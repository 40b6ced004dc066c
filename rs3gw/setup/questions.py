"""Asks a person on a terminal for what the flags leave open."""

import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from rs3gw.common.environment import minio_drives
from rs3gw.common.text_files import UnreadableFile, read_text
from rs3gw.setup import host_network
from rs3gw.setup.core.choices import (
    DEFAULT_REGION,
    Address,
    Choices,
    SetupError,
    Token,
    checked_name,
    name_after,
    region_for,
)


def complete(choices: Choices) -> Choices:
    """Ask nothing if there is a token, or a region and an address."""
    if choices.token or (choices.region and choices.address):
        return choices
    if not choices.region:
        question = "Token of a region or mirror to join (Enter starts a new region)"
        choices = replace(
            choices, token=_ask(question, "", lambda line: parse_token(_with_further_lines(line)))
        )
    if not choices.region and not choices.join_token:
        choices = replace(choices, region=_ask_region(choices))
    address = choices.address or _ask(
        "Address at which others reach this machine",
        host_network.own_host(choices.token),
        Address.parse,
    )
    question = "Folders of the disks for objects, with commas (Enter uses the data directory)"
    return replace(choices, address=address, disks=choices.disks or _ask(question, "", parse_disks))


def choose(question: str, choices: list[str]) -> str:
    click.echo("\n".join([question, *(f"  {n}. {one}" for n, one in enumerate(choices, 1))]))
    return choices[int(click.prompt("Number", type=click.IntRange(1, len(choices)))) - 1]


def read_pasted() -> str:
    """Return a token from standard input, which may have been broken into several lines."""
    if sys.stdin.isatty():
        return _with_further_lines(sys.stdin.readline().strip())
    try:
        return read_text(sys.stdin.buffer).strip()
    except UnreadableFile as error:
        raise SetupError(f"The token cannot be read: {error}") from None


def _with_further_lines(text: str) -> str:
    """Ask for more while a token is not whole: a terminal hands over a paste line by line."""
    while "rs3gw-" in text:
        with suppress(SetupError):
            return Token.parse(text).text
        rest = click.prompt("Rest of the token (Enter if there is none)", "", show_default=False)
        if not rest.strip():
            break
        text = rest if "rs3gw-" in rest else f"{text}\n{rest}"
    return text


def parse_token(text: str) -> Token | None:
    return Token.parse(text) if text else None


def parse_disks(text: str) -> tuple[str, ...]:
    """Return the absolute paths in a comma-separated list, with ranges like {1...4} expanded."""
    paths = minio_drives.expand(filter(None, map(str.strip, text.split(","))))
    return tuple(str(Path(path).expanduser().absolute()) for path in paths)


def _ask_region(choices: Choices) -> str:
    return _ask(
        "Name of this region",
        name_after(socket.gethostname()) if choices.token else DEFAULT_REGION,
        lambda text: region_for(choices, "", checked_name(text)),
    )


def _ask[T](question: str, default: str, parse: Callable[[str], T]) -> T:
    while True:
        try:
            return parse(click.prompt(question, default, show_default=bool(default)).strip())
        except SetupError as error:
            click.echo(error.message)
