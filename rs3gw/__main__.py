"""The entry point of `rs3gw` and `manage.py`. What it imports at the top works on any system."""

import os
import sys
from pathlib import Path
from typing import NoReturn

from rs3gw.command_line import catalog, help_page, routing
from rs3gw.common import terminal
from rs3gw.common.build_info import commit, format_release
from rs3gw.common.installation import with_manual_paths

NEEDS_LINUX = (
    "rs3gw: A node needs Linux, so run it in the container (docs/guide/install.md) and manage it "
    "from here with --url."
)


def main() -> None:
    """Print help, or run a command on this machine's node or on another."""
    try:
        _run_command()
    except SystemExit as end:
        # Python prints a text that was given to `sys.exit`, such as the reason for a refused start.
        if isinstance(end.code, str):
            end.code = with_manual_paths(end.code)
        raise


def _run_command() -> None:
    # `manage.py` keeps Django's help, which lists Django's commands too.
    has_own_help = Path(sys.argv[0]).name != "manage.py" or not _is_linux()
    args = routing.in_usual_order(sys.argv[1:], moves_help=has_own_help)
    is_completing = routing.COMPLETION_VARIABLE in os.environ
    if args in (["version"], ["--version"]):
        from rs3gw.version import VERSION

        print(format_release(VERSION, commit()))  # noqa: T201
    elif has_own_help and set(args) <= routing.HELP and not is_completing:
        # One write: `| head` may have gone before a second one.
        sys.stdout.write(f"{help_page.render()}\n")
    elif routing.needs_no_node(args, os.environ, has_own_help=has_own_help):
        from rs3gw.command_line import commands

        commands.run(args, None)
    elif _is_linux() and args[:1] == ["setup"]:
        from rs3gw.setup import command

        sys.exit(command.main(args[1:]))
    elif _is_linux():
        from rs3gw.server import command_start

        command_start.run_on_machine(args)
    elif routing.uses_api(args):
        from rs3gw.command_line import commands

        commands.run(args, _refuse_without_linux)
    elif args[0] in {*routing.COMMANDS, *catalog.FORMER_NAMES}:
        _refuse_without_linux(args[0])
    else:
        sys.exit(terminal.wrap_error(help_page.no_such_command(args[0])))


def _is_linux() -> bool:
    return sys.platform == "linux"


def _refuse_without_linux(_command: str) -> NoReturn:
    sys.exit(terminal.wrap_error(NEEDS_LINUX))


if __name__ == "__main__":
    main()
