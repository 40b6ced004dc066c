"""Commands on a machine that has no node, no secret key, or no name for its user."""

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from rs3gw.command_line import help_page
from tests.helpers.servers import python_path, write_empty_database

AS_NAMELESS_USER = """
import pwd
from rs3gw.__main__ import main
pwd.getpwuid = lambda uid: {}[uid]
main()
"""
# Libraries choose their code when they are imported, and must still choose that of this machine.
ON_WINDOWS = """
import click, os, pwd, ssl, subprocess, sys, urllib.request, zoneinfo
sys.platform = "win32"
sys.modules.update(dict.fromkeys(["django", "fcntl", "grp", "pwd", "resource", "termios"]))
sys.modules["pyeclib"] = None
del os.O_DIRECTORY, os.geteuid, os.sched_getaffinity
from rs3gw.__main__ import main
sys.exit(main())
"""
USER_NAMES = ("LOGNAME", "USER", "LNAME", "USERNAME", "SUDO_USER", "HOME")


def run(folder, *words, program=AS_NAMELESS_USER, **settings):
    env = {n: v for n, v in os.environ.items() if n not in USER_NAMES and n[:6] != "RS3GW_"}
    env |= {"PYTHONPATH": python_path(), "RS3GW_DATA_DIR": str(folder / "data"), **settings}
    command = [sys.executable, "-c", program, *words]
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, timeout=250)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Run a command on a standalone node."""
    folder = tmp_path_factory.mktemp("node")
    write_empty_database(folder / "data" / "rs3gw.sqlite3")

    def run_there(*words):
        done = run(folder, *words, RS3GW_SECRET_KEY="k" * 40)
        assert done.returncode == 0, done.stderr
        return done.stdout

    run_there("init_node")
    return run_there


def test_command_runs_and_is_audited_for_uid_without_username(node):
    node("create_user", "--id", "alice")
    entries = node("audit", "list", "--json")
    assert f"uid {os.getuid()}" in entries
    assert "create_user" in entries


def test_api_command_on_a_stopped_node_needs_no_login(node):
    assert json.loads(node("--json", "buckets", "create", "photos"))["name"] == "photos"


@pytest.mark.parametrize("line", ["", "help", "--help"])
def test_help_page_needs_neither_linux_nor_django_nor_valid_settings(tmp_path, line):
    done = run(tmp_path, *line.split(), program=ON_WINDOWS, RS3GW_ENV_FILE="missing")
    assert (done.returncode, done.stdout) == (0, help_page.render() + "\n"), done.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("command", ["serve", "sync"])
def test_node_command_on_another_system_points_to_the_container(tmp_path, command):
    done = run(tmp_path, command, program=ON_WINDOWS)
    assert done.returncode == 1
    assert done.stderr.startswith("rs3gw: A node needs Linux, so run it in the container")


def test_only_linux_installs_the_library_for_erasure_coding():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    [marker] = [r.marker for r in map(Requirement, project["dependencies"]) if r.name == "pyeclib"]
    systems = ("linux", "darwin", "win32")
    assert [name for name in systems if marker.evaluate({"sys_platform": name})] == ["linux"]


def test_api_command_without_a_node_creates_none(tmp_path):
    done = run(tmp_path, "sync", RS3GW_SECRET_KEY="k" * 40)
    assert done.returncode == 2
    assert "--url" in done.stderr
    assert list(tmp_path.iterdir()) == []


def test_backup_secrets_can_be_read_without_node_secrets(node, tmp_path):
    (tmp_path / "key").write_text("b" * 40)
    backup = [str(tmp_path / "backup"), "--key-file", str(tmp_path / "key")]
    node("backup", "create", *backup)
    lost = {"RS3GW_CLUSTER_ENABLED": "true", "RS3GW_SECRET_KEY_FILE": str(tmp_path / "lost")}

    done = run(tmp_path, "backup", "secrets", *backup, "--output", "secrets", **lost)

    assert "RS3GW_SECRET_KEY_FILE=secrets/secret_key" in done.stdout, done.stderr
    assert (tmp_path / "secrets" / "secret_key").read_text() == "k" * 40
    assert "intact" in run(tmp_path, "backup", "verify", *backup).stdout
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize("words", [("serve", "--help"), ("backup", "restore", "-h")])
def test_help_needs_no_node_and_creates_none(tmp_path, words):
    done = run(tmp_path, *words)
    assert (done.returncode, done.stdout[:6]) == (0, "usage:"), done.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("command", "said"), [("serv", "Did you mean serve?"), ("list_users", "RS3GW_SECRET_KEY")]
)
def test_only_existing_commands_require_secret_key(tmp_path, command, said):
    done = run(tmp_path, command)
    assert done.returncode == 1
    assert said in done.stderr


def test_public_url_with_path_aborts_startup(tmp_path):
    done = run(tmp_path, "serve", RS3GW_PUBLIC_URL="https://example.com/storage")
    assert done.returncode == 1
    assert done.stderr.startswith("rs3gw: RS3GW_PUBLIC_URL=")


def test_api_command_takes_djangos_options_for_other_settings(node, tmp_path):
    (tmp_path / "own_settings.py").write_text("from rs3gw.settings import *\nprint('loaded')")
    output = node("jobs", "--pythonpath", str(tmp_path), "--settings", "own_settings")
    assert output.startswith("loaded")
