"""Renders the pages of `rs3gw --help` and `rs3gw help --all`, and the error for an unknown command.

This module only lays the text out. To add or describe a command, edit these tables in `catalog.py`:

- `PAGE`: all commands, by the title of their section. `EVERYDAY` has only the common commands.
- `SUMMARIES`: the one-line summary of each command, derived from `PAGE`.
- `ON_MACHINE`: the commands that must run on the node's own machine, and not through `--url`.
- `FORMER_NAMES`: the current name of each renamed command, by its old name.
"""

from collections.abc import Iterable, Mapping
from difflib import get_close_matches

from rs3gw.command_line.catalog import EVERYDAY, FORMER_NAMES, ON_MACHINE, PAGE, SUMMARIES
from rs3gw.common.installation import HOME

# The text above the list of commands. A STEP is a subcommand: `create` in `rs3gw buckets create`.
HEAD = """\
rs3gw is an S3 store for several nodes and regions.

Usage: rs3gw COMMAND [STEP] [OPTIONS]             on a node; needs no login
       rs3gw --url https://node:9000 COMMAND ...  from elsewhere, after `rs3gw login`
"""
# The text below the list. Its first line explains the star that `_page` puts after some commands.
# `HOME` is the folder in which rs3gw's documents are installed.
FOOT = f"""\
* Runs only on the machine itself, not with --url.

Options
  --json             Print JSON, for programs
  --url URL          The S3 port of a node; default: RS3GW_URL
  --token-file FILE  The token for --url; default: RS3GW_TOKEN_FILE
  --token TOKEN      The token itself, which other users can see; default: RS3GW_TOKEN
  --ca-file FILE     The authority of the node's certificate, if it is not a public one
  --timeout TIME     How long to wait for an answer from --url, such as 90s

Every node shows the manual at /admin/docs/. Pages such as docs/guide/install.md are also files in
  {HOME}

New here? `rs3gw setup` makes a node. `rs3gw COMMAND --help` shows steps and options."""


def render() -> str:
    """Return the help page with the everyday commands."""
    return f"{_page(EVERYDAY)}\nThese are the everyday commands. To see all: rs3gw help --all"


def render_all() -> str:
    """Return the help page with every command."""
    return _page(PAGE)


def _page(sections: Mapping[str, Iterable[str]]) -> str:
    """Return a help page that lists the commands of each section under the section's title.

    A star marks the commands that run only on the node's own machine.
    """
    lines = [HEAD]
    for title, names in sections.items():
        lines.append(title)
        for name in names:
            label = f"{name} *" if name in ON_MACHINE else name
            lines.append(f"  {label:17}  {SUMMARIES[name]}")
        lines.append("")
    return "\n".join([*lines, FOOT])


def no_such_command(name: str) -> str:
    """Return the error message for an unknown command, with the most similar command as a hint."""
    matches = get_close_matches(name, [*SUMMARIES, *FORMER_NAMES], n=1)
    hint = ""
    if matches:
        [closest] = matches
        # If the closest match is the former name of a renamed command, suggest its current name.
        current_name = FORMER_NAMES.get(closest, closest)
        hint = f" Did you mean {current_name}?"
    return f"Unknown command: {name!r}.{hint} `rs3gw help --all` lists the commands."
