import pytest

import rs3gw.remote.commands as app
from rs3gw.remote.operations import ALSO_LOCAL, COMMANDS, is_remote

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
def test_command_is_remote_only_by_address_or_remote_only_name(line, environment, expected):
    assert is_remote(line.split(), environment) is expected


def test_command_names_are_declared_without_loading_them():
    assert set(app.remote.commands) == COMMANDS


def test_commands_shared_with_management_commands_are_declared_local():
    assert COMMANDS & set(app.management_commands()) == ALSO_LOCAL
