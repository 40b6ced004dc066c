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
def test_a_command_goes_elsewhere_only_when_an_address_or_its_name_says_so(
    line, environment, expected
):
    assert is_remote(line.split(), environment) is expected


def test_every_command_is_known_before_it_is_loaded():
    assert set(app.remote.commands) == COMMANDS


def test_what_is_a_management_command_stays_one_without_an_address():
    assert COMMANDS & set(app.management_commands()) == ALSO_LOCAL
