"""What a region gave a node that joined by a token, and the settings that follow from it."""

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
    join_grant.keep(tmp_path, made)
    return made


def _settings(data_dir, **more):
    """Return what a new process reads, or the last line of why it does not start."""
    env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
    env |= {"RS3GW_DATA_DIR": str(data_dir), "RS3GW_SECRET_KEY": KEY}
    words = [sys.executable, "-c", SHOW]
    done = subprocess.run(
        words, env=env | more, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False
    )
    return (done.stdout or done.stderr).strip().splitlines()[-1]


def test_it_is_kept_for_the_owner_alone_and_opened_with_the_same_key(tmp_path, given):
    assert join_grant.is_kept(tmp_path)
    found = join_grant.load(tmp_path)

    assert found == given
    assert found.secret(KEY) == SECRET
    assert (tmp_path / join_grant.FILE_NAME).stat().st_mode & 0o077 == 0
    with pytest.raises(SettingError, match="encrypted with another key"):
        found.secret("other" * 10)


def test_a_node_that_never_joined_by_a_token_has_none(tmp_path):
    assert join_grant.load(tmp_path) is None
    assert not join_grant.is_kept(tmp_path)


def test_a_damaged_file_stops_the_start(tmp_path):
    (tmp_path / join_grant.FILE_NAME).write_text("{}")

    with pytest.raises(SettingError, match="cannot be read"):
        join_grant.load(tmp_path)


def test_a_node_that_was_let_in_needs_no_further_settings(tmp_path, given):
    assert _settings(tmp_path, RS3GW_REGION="eu-west-1") == f"True {SECRET} ['node-2:9001']"


def test_what_the_environment_says_goes_first(tmp_path, given):
    more = {"RS3GW_CLUSTER_SECRET": "e" * 40, "RS3GW_CLUSTER_SEED_NODES": "node-3:9001"}

    assert _settings(tmp_path, **more) == f"True {'e' * 40} ['node-3:9001']"


def test_another_region_than_the_joined_one_stops_the_start(tmp_path, given):
    assert "has joined the region eu-west-1" in _settings(tmp_path)


def test_cluster_mode_without_a_secret_names_both_ways_in(tmp_path):
    assert "`rs3gw join` here" in _settings(tmp_path, RS3GW_CLUSTER_ENABLED="true")
    assert _settings(tmp_path, RS3GW_JOIN_TOKEN="t" * 60) == "True  []"
