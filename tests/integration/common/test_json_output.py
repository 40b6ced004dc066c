"""Commands that print a report also offer it as JSON."""

import argparse
import json
from io import StringIO

import pytest
from django.core.management import get_commands, load_command_class

from tests.helpers.command_lines import call_rs3gw

OURS = {name for name, app in get_commands().items() if app in ("cluster", "replication")}
OURS |= {name for name, app in get_commands().items() if app.startswith("rs3gw.")}
# They stay, or wait and say how far they are; their end is their status.
SILENT = {"serve", "worker", "demo", "join"}
# Steps of commands whose other actions have reports.
STEPS = {
    *(f"cluster_ca {step}" for step in ("init", "issue", "retire", "rotate")),
    *(f"cluster_secret {step}" for step in ("export", "take")),
}
# Django's own command, with Django's options.
DJANGOS = {"migrate"}
# What they print is for programs anyway.
PROGRAMS_ONLY = {"systemd"}
# What can be asked of a node that is alone and empty.
ASKED = [
    "audit list",
    "cluster_status",
    "config export",
    "conflicts list",
    "create_user",
    "init_node",
    "jobs",
    "join_token list",
    "list_users",
    "outage",
    "rebalance",
    "rebalance --dry-run",
    "region_pair",
    "scrub",
    "sync_status",
]


def parsers_of(name):
    """Return the parsers of a command: its own, or those of its actions."""
    parser = load_command_class(get_commands()[name], name).create_parser("manage.py", name)
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            return {f"{name} {step}": inner for step, inner in action.choices.items()}
    return {name: parser}


def test_every_reporting_command_supports_json():
    parsers = {said: parser for name in OURS for said, parser in parsers_of(name).items()}
    deaf = {
        said for said, parser in parsers.items() if "--json" not in parser._option_string_actions
    }

    assert deaf == SILENT | STEPS | DJANGOS | PROGRAMS_ONLY


@pytest.mark.parametrize("asked", ASKED)
def test_json_output_contains_only_json(node, settings, asked):
    # A pairing token needs an open cluster port.
    settings.RS3GW_CLUSTER_ENABLED = asked == "region_pair"
    out = StringIO()
    call_rs3gw(*asked.split(), "--json", stdout=out)

    assert isinstance(json.loads(out.getvalue()), dict | list)
