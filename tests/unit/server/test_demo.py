"""Which commands act on the demo's node, and what the demo's continuous writes store."""

import os
import random
from unittest import mock

import pytest
from botocore.exceptions import EndpointConnectionError

from rs3gw.__main__ import main
from rs3gw.common.environment import offline_commands, systemd_node
from rs3gw.server.devcluster import demo_node, demo_writes


@pytest.fixture
def demo_settings(tmp_path, monkeypatch):
    """The settings file of a demo in a checkout, and an environment without variables."""
    file = tmp_path / ".demo" / demo_node.FIRST_NODE
    file.parent.mkdir(parents=True)
    file.write_text("RS3GW_URL=http://127.0.0.1:9\n")
    monkeypatch.setattr(demo_node, "HOME", tmp_path)
    monkeypatch.setattr(demo_node, "SYSTEMD_SETTINGS", tmp_path / "etc" / "rs3gw.env")
    monkeypatch.chdir(tmp_path)
    with mock.patch.dict(os.environ, clear=True):
        yield file


def variables_after(line):
    demo_node.use_node_settings(line.split())
    return {name: value for name, value in os.environ.items() if name.startswith("RS3GW_")}


@pytest.mark.parametrize("line", ["sync_status", "conflicts list", "backup create here"])
def test_management_command_finds_the_demo(demo_settings, line):
    assert variables_after(line) == {"RS3GW_ENV_FILE": str(demo_settings)}


def test_rest_command_gets_the_address_of_the_demo(demo_settings):
    assert variables_after("sync") == {"RS3GW_URL": "http://127.0.0.1:9"}


@pytest.mark.parametrize("is_activated", [False, True])
@pytest.mark.parametrize(
    "line", ["serve", "demo", "backup restore file", "status --url http://127.0.0.1:9"]
)
def test_command_for_another_node_ignores_demo(demo_settings, line, is_activated):
    if is_activated:
        os.environ["RS3GW_ENV_FILE"] = str(demo_settings)
    assert variables_after(line) == {}


@pytest.mark.parametrize("directory", ["data", "etc"])
def test_local_node_takes_precedence_over_demo(demo_settings, tmp_path, directory):
    (tmp_path / directory).mkdir()
    assert variables_after("sync_status") == {}


@pytest.mark.parametrize(("is_activated", "calls"), [(True, 0), (False, 1)])
def test_demo_shell_never_uses_systemd_node(demo_settings, is_activated, calls):
    if is_activated:
        os.environ["RS3GW_ENV_FILE"] = str(demo_settings)
    with (
        mock.patch("sys.argv", ["rs3gw", "backup", "restore", "file"]),
        mock.patch.object(systemd_node, "use_node_settings") as adopt,
        mock.patch.object(offline_commands, "drop_settings", side_effect=SystemExit),
        pytest.raises(SystemExit),
    ):
        main()
    assert adopt.call_count == calls


@pytest.mark.parametrize("line", ["--help", "--version", "backup verify file"])
def test_commands_without_a_node_work_in_the_shell_of_a_deleted_demo(demo_settings, line):
    os.environ["RS3GW_ENV_FILE"] = str(demo_settings)
    demo_settings.unlink()
    assert variables_after(line) == {}


def test_demo_does_not_override_env_file_set_by_user(demo_settings):
    os.environ["RS3GW_ENV_FILE"] = "own.env"
    assert variables_after("sync_status") == {"RS3GW_ENV_FILE": "own.env"}
    assert variables_after("serve") == {"RS3GW_ENV_FILE": "own.env"}


def test_shell_of_deleted_demo_prints_advice(demo_settings):
    os.environ["RS3GW_ENV_FILE"] = str(demo_settings)
    demo_settings.unlink()
    with pytest.raises(SystemExit, match="Start the demo again"):
        demo_node.use_node_settings(["sync"])


def test_demo_traffic_uses_first_reachable_node_and_fixed_set_of_keys():
    down, first, second = mock.Mock(), mock.Mock(), mock.Mock()
    down.put_object.side_effect = EndpointConnectionError(endpoint_url="http://127.0.0.1:9")
    for number in range(3 * demo_writes.KEYS):
        demo_writes.write_one([down, first, second], "bucket", number, random.Random(number))
    assert len({call.kwargs["Key"] for call in first.put_object.call_args_list}) == demo_writes.KEYS
    second.put_object.assert_not_called()
