"""The names that programs rely on. `python -m tests.tools.released_names` records them."""

import argparse
import os
import re
import subprocess
from pathlib import Path

import django

from tests.helpers.setting_names import read_settings
from tests.tools.docs import metrics
from tests.tools.docs.declarations import sources_with

FOLDER = Path(__file__).parents[1] / "vectors"


def _rest_api():
    """Yield the methods of each path, and the fields of each component."""
    from drf_spectacular.generators import SchemaGenerator

    schema = SchemaGenerator().get_schema(public=True)
    for path, methods in schema["paths"].items():
        yield path.rstrip("/"), methods
    for name, found in schema["components"]["schemas"].items():
        if "properties" in found:
            yield name, found["properties"]


def _flags():
    from django.core.management import get_commands, load_command_class

    from rs3gw.command_line.commands import remote
    from tests.helpers.command_lines import management_commands

    yield from _flags_of_command("rs3gw", remote)
    for name in management_commands():
        parser = load_command_class(get_commands()[name], name).create_parser("rs3gw", name)
        yield from _flags_of_parser(f"manage.py/{name}", parser)


def _flags_of_command(name, command):
    words = (word for one in command.params for word in (*one.opts, *one.secondary_opts))
    yield name, [word for word in words if word.startswith("-")]
    for word, step in getattr(command, "commands", {}).items():
        yield from _flags_of_command(f"{name}/{word}", step)


def _flags_of_parser(name, parser):
    yield name, [word for action in parser._actions for word in action.option_strings]
    for action in parser._actions:
        for word, step in action.choices.items() if action.nargs == argparse.PARSER else ():
            yield from _flags_of_parser(f"{name}/{word}", step)


def _settings():
    return [(name, ()) for name in read_settings()]


def _metrics():
    """Yield the type and the labels of each metric."""
    for source in sources_with('"rs3gw_'):
        for name, kind, labels, *_ in metrics.rows_of(source):
            yield name.split("`")[1], [kind, *re.findall(r"\w+", labels)]


KINDS = {"rest-api": _rest_api, "flags": _flags, "settings": _settings, "metrics": _metrics}


def _released(kind):
    lines = map(str.split, (FOLDER / f"{kind}.txt").read_text().splitlines())
    return [(name, parts) for name, *parts in lines]


def _pairs(entries):
    return {(name, part) for name, parts in entries for part in ("", *parts)}


def missing(kind):
    """Return the recorded names and their parts that the code no longer has."""
    return sorted(_pairs(_released(kind)) - _pairs(KINDS[kind]()))


def record(kind):
    """Add the names of this code; none is ever removed."""
    found = {}
    for name, parts in (*_released(kind), *KINDS[kind]()):
        found.setdefault(name, set()).update(parts)
    lines = (" ".join([name, *sorted(found[name])]) + "\n" for name in sorted(found))
    (FOLDER / f"{kind}.txt").write_text("".join(lines))


def record_manual_links():
    """Add the pages and anchors of the manual that this code names; none is ever removed."""
    file = FOLDER / "manual-links.txt"
    search = ["git", "grep", "-ohE", r"docs/[a-z/-]+\.md(#[a-z0-9_-]+)?", "--"]
    places = ["rs3gw", "cluster", "replication", "templates", "docker", ":!*.md"]
    named = subprocess.check_output([*search, *places], cwd=FOLDER.parents[1], text=True)
    links = {*named.split(), *file.read_text().split()}
    file.write_text("".join(f"{link}\n" for link in sorted(links)))


if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    django.setup()
    for one in KINDS:
        record(one)
    record_manual_links()
