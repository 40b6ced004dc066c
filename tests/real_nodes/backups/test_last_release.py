"""A backup of 0.3.0 or a later release restores, and the next backup uses its packs."""

import json
import os
import shutil

import pytest

from tests.helpers.nodes.cluster import MANAGE
from tests.helpers.nodes.old_node import BUCKET, OldNode
from tests.helpers.nodes.released_code import FORMAT_5, FORMAT_6, FORMAT_7, FORMAT_8, code_of

pytestmark = pytest.mark.timeout(900)
# Its source never answers, so the import copies nothing.
START_IMPORT = f"""
from replication.regions.connections import region_writes
from replication.regions.importing import import_jobs
from replication.regions.importing.core.import_plan import Options
keys = region_writes.S3Options(access_key="key", secret_key="s" * 40)
region_writes.save_s3_region(name="old", endpoints=["http://127.0.0.1:9"], options=keys)
import_jobs.start(bucket="{BUCKET}", region="old", options=Options(source="{BUCKET}"))
"""


@pytest.mark.parametrize(
    "commit", [FORMAT_5, FORMAT_6, FORMAT_7, FORMAT_8], ids=["0.3.0", "0.4.0", "0.5.0", "0.6.0"]
)
def test_old_backup_restores_and_its_packs_are_used_again(tmp_path, commit):
    node, old = OldNode(tmp_path), code_of(commit, tmp_path / "code")
    folder, key = tmp_path / "backups", ("--key-file", tmp_path / "key")
    key[1].write_text(os.urandom(32).hex())
    bodies = {str(size): os.urandom(size) for size in (100, 100_000, 20_000_000)}
    with node.serving(old):
        node.s3.create_bucket(Bucket=BUCKET)
        for name, body in bodies.items():
            node.s3.put_object(Bucket=BUCKET, Key=name, Body=body)
        node.run(old, "backup", "schedule", folder, *key)
    old_packs = set(folder.rglob("*.pack"))

    with node.serving(MANAGE):
        node.run(MANAGE, "backup", "now")

    assert sum(one.stat().st_size for one in set(folder.rglob("*.pack")) - old_packs) < 100_000
    first, *_, last = sorted(folder.glob("*.rs3gw-region"))
    for head in (first, last):
        shutil.rmtree(tmp_path / "data")
        node.run(MANAGE, "backup", "restore", head, *key)
        with node.serving(MANAGE):
            for name, body in bodies.items():
                assert node.s3.get_object(Bucket=BUCKET, Key=name)["Body"].read() == body


def test_backups_that_0_5_0_made_during_an_import_are_incomplete(tmp_path):
    node, old = OldNode(tmp_path), code_of(FORMAT_7, tmp_path / "code")
    folder, key = tmp_path / "backups", ("--key-file", tmp_path / "key")
    key[1].write_text(os.urandom(32).hex())
    with node.serving(old):
        node.run(old, "shell", "-c", START_IMPORT)
        node.run(old, "backup", "schedule", folder, *key)
        node.run(old, "backup", "create", folder, "--with-bodies", *key)

    listed = json.loads(node.run(MANAGE, "backup", "list", folder, "--json", *key))["backups"]
    assert [one["importing_buckets"] for one in listed] == [[BUCKET], [BUCKET]]
    for one in listed:
        shutil.rmtree(tmp_path / "data")
        restored = node.run(MANAGE, "backup", "restore", one["file"], *key)
        assert f"it lacks objects of {BUCKET}" in restored
