"""A folder of `devcluster`: after a reboot, moved, and copied."""

import json
import socket
import subprocess
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command


@pytest.fixture
def stranger():
    """An unrelated process whose PID is recorded in the folder."""
    with subprocess.Popen(["sleep", "300"]) as process:
        yield process
        process.kill()


@pytest.fixture
def folder(tmp_path, stranger):
    """What `devcluster up` left in a folder before the machine was started again."""
    data_dir = str(tmp_path / "made here" / "us-east-1-1")
    names = ("access_key", "secret_key", "admin_user", "admin_password")
    node = {
        "node_id": "us-east-1-1",
        "region": "us-east-1",
        "s3_url": "http://127.0.0.1:9",
        "cluster_url": "http://127.0.0.1:9",
        "admin_url": "http://127.0.0.1:9/admin/",
        "data_dir": data_dir,
        "env": {"RS3GW_DATA_DIR": data_dir},
        "pids": {"web": stranger.pid, "worker": stranger.pid},
    }
    state = {**dict.fromkeys(names, "x"), "database": "sqlite", "nodes": [node]}
    made = tmp_path / "made here"
    made.mkdir()
    (made / "devcluster.json").write_text(json.dumps(state))
    return made


def status_of(folder, capsys):
    call_command("devcluster", "status", "--dir", str(folder), "--json")
    [node] = json.loads(capsys.readouterr().out)["nodes"]
    return node


@pytest.mark.parametrize("action", ["down", "kill", "pause"])
def test_unrelated_process_is_not_killed(folder, stranger, capsys, action):
    assert status_of(folder, capsys)["state"] == "stopped"
    call_command("devcluster", action, "--dir", str(folder))
    assert stranger.poll() is None
    state = Path(f"/proc/{stranger.pid}/stat").read_text()
    is_stopped = state.rpartition(")")[2].split()[0] == "T"
    assert not is_stopped


def test_moved_cluster_folder_uses_its_new_path(folder, tmp_path, capsys):
    moved = folder.rename(tmp_path / "moved")
    node = status_of(moved, capsys)
    assert node["data_dir"] == node["env"]["RS3GW_DATA_DIR"] == str(moved / "us-east-1-1")


def test_port_in_use_is_named_before_anything_is_created(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(CommandError, match=f"port {port} cannot be used.*--base-port"):
            call_command("demo", "--dir", str(tmp_path / "demo"), "--base-port", str(port))
    assert not (tmp_path / "demo").exists()
