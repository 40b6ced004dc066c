"""A disk of a namesake in another region is left as it is, however it comes to a node."""

import hashlib
import io
import json
import os
import shutil

import pytest

from replication.repair.healing import disk_jobs, disk_owners
from rs3gw.backup import services as backup
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.common import identity
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage.core.disk_states import MARKER_NAME
from rs3gw.storage.disks import disk_changes, disk_list, disk_probes
from rs3gw.storage.errors import DiskError
from rs3gw.storage.models import DiskStamp, DiskTotal
from tests.helpers import starts
from tests.integration.storage.disks.disk_helpers import (
    checked,
    put,
    put_many,
    read_all,
    run_jobs,
    unmount,
)

KEY = BackupKey("k" * 64, is_passphrase=False)
PROOFS = {"a cluster": {"cluster_id": "theirs"}, "a lone node": {"key_id": "theirs"}}


def make_foreign(folder, marker):
    """Fill a folder like a disk that has one object in common with this node, and two others."""
    for data in (put("common"), os.urandom(99), os.urandom(99)):
        name = hashlib.sha256(data).hexdigest()
        (files := folder / "disk-0123abcd/blobs" / name[:2]).mkdir(parents=True, exist_ok=True)
        (files / name).write_bytes(data)
    if marker is not None:
        names = {"node_id": identity.load().node_id, "disk_id": "0123abcd"}
        (folder / MARKER_NAME).write_text(json.dumps(names | marker))
    return contents(folder)


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def marker_of(mount):
    return json.loads((mount / MARKER_NAME).read_text())


def remove_proof(mount):
    marker = marker_of(mount)
    (mount / MARKER_NAME).write_text(json.dumps({k: marker[k] for k in ("node_id", "disk_id")}))


@pytest.mark.parametrize("marker", [*PROOFS.values(), {}, None], ids=[*PROOFS, "old", "lost"])
def test_foreign_disk_is_neither_added_nor_a_replacement(mounts, tmp_path, marker):
    before = make_foreign(foreign := tmp_path / "foreign", marker)
    with pytest.raises(DiskError, match="only copies"):
        disk_jobs.add(str(foreign), allow_shared=True)
    dead = checked(mounts[0])
    unmount(mounts[0]), mounts[0].rmdir(), foreign.rename(mounts[0])
    assert checked(mounts[0]).state == "refused"
    for attempt in (lambda: disk_changes.replace_disk(dead), lambda: disk_jobs.add(dead.path)):
        with pytest.raises(DiskError, match="only copies"):
            attempt()
    put_many(6)
    assert contents(mounts[0].rename(foreign)) == before


@pytest.mark.parametrize("marker", PROOFS.values(), ids=PROOFS)
def test_foreign_disk_in_the_settings_outlasts_a_start_and_a_restore(
    mounts, settings, tmp_path, marker
):
    before = make_foreign(foreign := tmp_path / "foreign", marker)
    backup.create(file := io.BytesIO(), KEY, has_bodies=True)
    settings.RS3GW_BODY_DIRS = [*settings.RS3GW_BODY_DIRS, str(foreign)]
    starts.start(StartCommand.INITIALISE)
    assert "another region" in checked(foreign).problem
    with pytest.raises(DiskError, match="another region"):
        backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    assert contents(foreign) == before


def test_data_directory_of_another_node_is_no_new_disk(mounts, tmp_path):
    (other := tmp_path / "other").mkdir()
    shutil.copy(identity.path(), other)
    with pytest.raises(DiskError, match="files of a node"):
        disk_jobs.add(str(other), allow_shared=True)


def test_copy_of_a_disk_that_another_cluster_has_used_is_refused(mounts, monkeypatch):
    monkeypatch.setattr(disk_probes, "cluster_id", lambda: "ours")
    disk_owners.tend()
    own = marker_of(mounts[0])
    for cluster_id, state in (("theirs", "refused"), ("ours", "ok")):
        (mounts[0] / MARKER_NAME).write_text(json.dumps(own | {"cluster_id": cluster_id}))
        assert checked(mounts[0]).state == state


def test_listed_disk_gets_the_proof_that_it_lacks_and_follows_a_new_key(mounts, settings):
    first = marker_of(mounts[0])
    remove_proof(mounts[0])
    assert checked(mounts[0]).state == "ok"
    disk_owners.tend()
    assert marker_of(mounts[0]) == first
    settings.SECRET_KEY = "another key of this node"
    assert checked(mounts[0]).state == "ok"
    disk_owners.tend()
    assert marker_of(mounts[0])["key_id"] != first["key_id"]


@pytest.mark.parametrize("is_id_known", [True, False])
def test_own_disk_without_a_proof_can_be_added_again(mounts, is_id_known):
    written = put_many(12)
    disk_list.update(lambda _: [])
    if not is_id_known:
        DiskStamp.objects.all().delete(), DiskTotal.objects.all().delete()
    for mount in mounts:
        remove_proof(mount)
        disk_changes.add(str(mount))
    run_jobs()
    assert read_all(written) == written


def test_restore_knows_its_disks_after_a_change_of_the_key(mounts):
    written = put_many(6)
    backup.create(file := io.BytesIO(), KEY, has_bodies=True)
    (mounts[0] / MARKER_NAME).write_text(json.dumps(marker_of(mounts[0]) | {"key_id": "later"}))
    disk_list.update(lambda _: [])
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    assert read_all(written) == written
