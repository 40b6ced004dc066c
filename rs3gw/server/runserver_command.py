"""Translates the command line of Django's `manage.py runserver` into that of `rs3gw serve`.

Django's own development server would serve neither the S3 API nor the port for other nodes. So
`command_start` passes each command line through `translate`, before the settings are read.

The resulting command sets up the node if that has not been done yet (`--init`), and runs it without
its worker, the process for background jobs (`--no-worker`).
"""

import argparse
import os
import re
from collections.abc import Sequence

from rs3gw.common.environment import env_file

# The default port of Django's `runserver`.
DJANGOS_PORT = 8000


def translate(words: Sequence[str]) -> list[str]:
    """Turn a `runserver` command line into a `serve` command line; keep other command lines.

    The address to listen on is passed to `serve` by setting RS3GW_BIND_ADDR in the environment. If
    the command line has no address or port, an already configured RS3GW_BIND_ADDR stays. An invalid
    address ends the process. Options that `runserver` does not know are passed on to `serve`.

    Args:
        words: The arguments after the program's name.
    """
    if list(words[:1]) != ["runserver"]:
        return list(words)
    parser = _parser()
    options, unknown_options = parser.parse_known_args(words[1:])
    address_match = re.fullmatch(r"(?:(.+):)?([0-9]+)", options.addrport or str(DJANGOS_PORT))
    if address_match is None:
        parser.error(f"{options.addrport} is neither a port nor ADDRESS:PORT")
    # `names_in_use` returns the variables that are set in the environment or in the settings file.
    if options.addrport or "RS3GW_BIND_ADDR" not in env_file.names_in_use():
        host, port = address_match.groups()
        # As in Django, the address 0 means all addresses.
        if host == "0":
            host = "0.0.0.0"  # noqa: S104
        elif not host:
            host = "[::1]" if options.ipv6 else "127.0.0.1"
        os.environ["RS3GW_BIND_ADDR"] = f"{host}:{port}"
    reloading = [] if options.noreload else ["--reload"]
    return ["serve", "--init", "--no-worker", *reloading, *unknown_options]


def _parser() -> argparse.ArgumentParser:
    """Return a parser that accepts the options of Django's `runserver`."""
    parser = argparse.ArgumentParser(
        prog="manage.py runserver",
        description="Run the node without its worker, and restart it when its code changes.",
    )
    parser.add_argument(
        "addrport", nargs="?", help=f"PORT or ADDRESS:PORT; {DJANGOS_PORT} if unset"
    )
    parser.add_argument("--ipv6", "-6", action="store_true", help="listen on ::1 by default")
    parser.add_argument("--noreload", action="store_true", help="do not restart")
    parser.add_argument(
        "--nothreading", "--nostatic", "--insecure", action="store_true", help="no effect"
    )
    return parser
