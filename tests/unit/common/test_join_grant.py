"""The grant of a node that joined by a token, and the settings derived from it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from rs3gw.common.environment import join_grant
from rs3gw.common.errors import SettingError

ROOT = Path(__file__).resolve().parents[3]
KEY = "k" * 40
SECRET = "s" * 40
SHOW = (
    "from rs3gw import settings as s;"
    "print(s.RS3GW_CLUSTER_ENABLED, s.RS3GW_CLUSTER_SECRET, s.RS3GW_CLUSTER_SEED_NODES)"
)


@pytest.fixture
def given(tmp_path):
    made = join_grant.Grant(
        region="eu-west-1",
        cluster_id="an-id",
        sealed_secret=join_grant.seal(SECRET, KEY),
        seed_nodes=("node-2:9001",),
    )
    join_grant.save(tmp_path, made)
    return made


def _settings(data_dir, **more):
    """Return what a new process reads, or why it does not start."""
    env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
    env |= {"RS3GW_DATA_DIR": str(data_dir), "RS3GW_SECRET_KEY": KEY}
    words = [sys.executable, "-c", SHOW]
    done = subprocess.run(
        words, env=env | more, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False
    )
    return (done.stdout or done.stderr).rpartition("SettingError: ")[2].strip()


def test_grant_file_is_owner_only_and_decrypts_with_same_key(tmp_path, given):
    assert join_grant.exists(tmp_path)
    found = join_grant.load(tmp_path)

    assert found == given
    assert found.secret(KEY) == SECRET
    assert (tmp_path / join_grant.FILE_NAME).stat().st_mode & 0o077 == 0
    with pytest.raises(SettingError, match="encrypted with another key"):
        found.secret("other" * 10)


def test_node_not_joined_by_token_has_no_grant(tmp_path):
    assert join_grant.load(tmp_path) is None
    assert not join_grant.exists(tmp_path)


def test_corrupt_grant_file_stops_startup(tmp_path):
    (tmp_path / join_grant.FILE_NAME).write_text("{}")

    with pytest.raises(SettingError, match="cannot be read"):
        join_grant.load(tmp_path)


def test_joined_node_needs_no_further_settings(tmp_path, given):
    assert _settings(tmp_path, RS3GW_REGION="eu-west-1") == f"True {SECRET} ['node-2:9001']"


def test_environment_takes_precedence_over_grant(tmp_path, given):
    more = {"RS3GW_CLUSTER_SECRET": "e" * 40, "RS3GW_CLUSTER_SEED_NODES": "node-3:9001"}

    assert _settings(tmp_path, **more) == f"True {'e' * 40} ['node-3:9001']"


def test_region_different_from_grant_stops_startup(tmp_path, given):
    assert "has joined the region eu-west-1" in _settings(tmp_path)


def test_missing_cluster_secret_error_explains_how_to_join(tmp_path):
    assert "`rs3gw join` here" in _settings(tmp_path, RS3GW_CLUSTER_ENABLED="true")
    assert _settings(tmp_path, RS3GW_JOIN_TOKEN="t" * 60) == "True  []"
