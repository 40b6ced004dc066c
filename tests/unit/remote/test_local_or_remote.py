import pytest

import rs3gw.remote.commands as app
from rs3gw.remote.operations import ALSO_LOCAL, COMMANDS, is_remote_command

NODE = {"RS3GW_URL": "https://node:9000"}


@pytest.mark.parametrize(
    ("line", "environment", "expected"),
    [
        ("--url https://node:9000 trace photos a.jpg", {}, True),
        ("trace photos a.jpg --url=https://node:9000", {}, True),
        ("trace photos a.jpg", {}, False),
        ("trace photos a.jpg", NODE, True),
        ("buckets", {}, True),
        ("completion bash", {}, True),
        ("--json status", NODE, True),
        ("serve", NODE, False),
        ("migrate", {}, False),
        ("", {}, False),
        ("", NODE, False),
        ("--help", {}, False),
        ("--help", NODE, True),
    ],
)
def test_command_runs_remotely_only_if_url_is_given_or_it_has_no_local_form(
    line, environment, expected
):
    assert is_remote_command(line.split(), environment) is expected


def test_declared_remote_command_names_match_registered_commands():
    assert set(app.remote.commands) == COMMANDS


def test_also_local_lists_remote_commands_that_are_management_commands():
    assert COMMANDS & set(app.management_commands()) == ALSO_LOCAL
