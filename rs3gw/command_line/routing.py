"""Decides whether a command line calls the REST API or a management command."""

from collections.abc import Mapping, Sequence
from itertools import takewhile
from pathlib import Path

from rs3gw.command_line import catalog
from rs3gw.command_line.operations import OPERATIONS
from rs3gw.common import path_checks
from rs3gw.common.installation import HOME, IS_INSTALLED

COMPLETION_VARIABLE = "_RS3GW_COMPLETE"
URL = "RS3GW_URL"
OPTIONS = frozenset({"--url", "--token", "--token-file", "--ca-file", "--timeout", "--json"})
HELP = frozenset({"-h", "--help"})
COMMANDS = frozenset(
    {*catalog.SUMMARIES, *catalog.MANAGEMENT_NAMES, *(one.command.split()[0] for one in OPERATIONS)}
)
_NODE_SETTINGS = ("RS3GW_ENV_FILE", "RS3GW_DATA_DIR", "RS3GW_DATABASE_URL", "RS3GW_SECRET_KEY")


def in_usual_order(args: Sequence[str], *, moves_help: bool) -> list[str]:
    """Put the command first: `help disks` is `disks --help`, `--json disks` is `disks --json`."""
    first, rest = list(args[:1]), list(args[1:])
    if asks_for_all_commands(args):
        return list(args)
    if first == ["help"] and (moves_help or uses_api(rest)) and rest != ["--commands"]:
        return [*rest, "--help"]
    if first == ["--json"] and rest and rest[0] in COMMANDS and "--" not in rest:
        return [*rest, "--json"]
    return list(args)


def asks_for_all_commands(args: Sequence[str]) -> bool:
    """Return whether the command line is `help --all` or `--help --all`."""
    return len(args) == 2 and args[0] in {"help", *HELP} and args[1] == "--all"


def needs_no_node(
    args: Sequence[str], environment: Mapping[str, str], *, has_own_help: bool
) -> bool:
    """Return whether a line is completed, asks for help, or names another node."""
    options = options_in(args)
    if COMPLETION_VARIABLE in environment or "--url" in options or asks_for_all_commands(args):
        return True
    if not args or args[0] in HELP:
        return has_own_help or bool(args and environment.get(URL))
    return has_own_help and bool(options & HELP) and args[0] in COMMANDS and not needs_machine(args)


def uses_api(args: Sequence[str]) -> bool:
    """Return whether the REST API carries out a command: that of this node, or of another."""
    if "--url" in options_in(args):
        return True
    name = args[0].split("=")[0] if args else ""
    return name in COMMANDS | OPTIONS and not needs_machine(args)


def options_in(args: Sequence[str]) -> set[str]:
    words = takewhile(lambda word: word != "--", args)
    return {word.split("=")[0] for word in words if word.startswith("-")}


def needs_machine(args: Sequence[str]) -> bool:
    """Return whether a command, or its step, works only on the machine of a node."""
    # Django's options, such as `-v 0`, come before the step.
    has_options_first = args[1:] and args[1].startswith("-")
    steps = args[1:] if has_options_first else args[1:2]
    names = [*args[:1], *(f"{args[0]} {step}" for step in steps)]
    return any(catalog.SAME_AS.get(name, name) in catalog.ON_MACHINE for name in names)


def management_words(args: Sequence[str]) -> list[str]:
    """Return a command line as Django spells it."""
    if words := catalog.MANAGEMENT_WORDS.get(" ".join(args[:2])):
        return [*words, *args[2:]]
    return [args[0].replace("-", "_"), *args[1:]] if needs_machine(args) else list(args)


def is_on_node(environment: Mapping[str, str]) -> bool:
    home = Path() if IS_INSTALLED else HOME
    has_settings = any(name.startswith(_NODE_SETTINGS) for name in environment)
    return has_settings or path_checks.seems_to_exist(home / "data" / "identity.json")
