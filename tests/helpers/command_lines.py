"""Lists the commands, and runs them in this process as `rs3gw` does."""

import io
import os
import shlex
import sys
from contextlib import redirect_stderr, redirect_stdout
from unittest import mock

from django.core.management import get_commands, load_command_class

from rs3gw.command_line import commands, routing
from rs3gw.server.local_api import LocalApi


class Terminal(io.StringIO):
    def isatty(self):
        return True


class Pipe(io.TextIOWrapper):
    def __init__(self):
        super().__init__(io.BytesIO(), encoding="utf-8", write_through=True)

    def getvalue(self):
        return self.buffer.getvalue().decode()


def management_commands():
    ours = ("rs3gw", "cluster", "replication")
    return sorted(name for name, app in get_commands().items() if app.startswith(ours))


def listed_commands(group=commands.remote, prefix=""):
    """Yield the full name of each command and step that the help lists, and the command."""
    for word, command in getattr(group, "commands", {}).items():
        if not command.hidden:
            yield prefix + word, command
            yield from listed_commands(command, f"{prefix}{word} ")


def run(line, *, api=None, screen=Terminal, errors=None):
    """Return the status and the output of a line; `api` replaces the API of this node."""
    words, output, status = routing.management_words(shlex.split(line)), screen(), 0
    wide = mock.patch.dict(os.environ, COLUMNS="200", DJANGO_COLORS="nocolor")
    with wide, redirect_stdout(output), redirect_stderr(errors or output):
        try:
            if (
                api
                or routing.needs_no_node(words, {}, has_own_help=True)
                or routing.uses_api(words)
            ):
                commands.run(words, api or LocalApi)
            else:
                command = load_command_class(get_commands()[words[0]], words[0])
                command.requires_system_checks = []
                with mock.patch("django.db.connections.close_all"):
                    command.run_from_argv(["rs3gw", *words])
        except SystemExit as end:
            status = end.code
    return status, output.getvalue()


class CommandFailed(Exception):
    def __init__(self, status, errors):
        super().__init__(errors)
        self.status = status


def call_rs3gw(*words, stdout=None):
    """Run a command on this node as a script does; raise `CommandFailed` unless its status is 0."""
    errors = io.StringIO()
    status, output = run(shlex.join(map(str, words)), screen=Pipe, errors=errors)
    (stdout or sys.stdout).write(output)
    if status:
        raise CommandFailed(status, errors.getvalue())


def described(schema, operation):
    """Return the part of an OpenAPI description that is about an operation."""
    path = next(path for path in schema["paths"] if path.rstrip("/") == operation.path.rstrip("/"))
    return schema["paths"][path][operation.method.lower()]


def too_wide(text):
    """Return the lines of more than 100 columns, except commands to copy."""
    return [line for line in text.splitlines() if len(line) > 100 and line[:6] != "rs3gw "]
