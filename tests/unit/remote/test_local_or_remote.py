import pytest

from rs3gw.remote import routing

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
        ("alerts --json mute Rule", {}, False),
        ("alerts --test channels", {}, False),
        ("alerts channels", {}, True),
        ("backup create file", NODE, False),
        ("backup -v 0 create file", {}, False),
        ("backup status", {}, True),
        ("trace photos -- --url", {}, False),
        ("leave", {**NODE, "RS3GW_DATA_DIR": "data"}, False),
        ("leave --url https://node:9000", {"RS3GW_DATA_DIR": "data"}, True),
        ("leave", NODE, True),
        ("cluster_status", NODE, False),
    ],
)
def test_command_uses_the_api_unless_a_management_command_handles_it(
    line, environment, expected, monkeypatch, tmp_path
):
    monkeypatch.setattr(routing, "HOME", tmp_path)
    assert routing.uses_api(line.split(), environment) is expected
