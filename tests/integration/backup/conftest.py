import shutil

import pytest
from django.db import connection

from cluster.services import joining
from replication.log.writes import bucket_writes
from rs3gw.backup import restored_versions
from rs3gw.backup.region import trial_restore
from rs3gw.common import identity
from rs3gw.common.environment import restored_settings
from rs3gw.storage import clock_shards
from rs3gw.storage.disks import disk_probes
from tests.helpers.servers import free_port
from tests.integration.backup.index_disks import disks as disks
from tests.integration.backup.schedules import KEY

collect_ignore = [] if connection.vendor == "sqlite" else ["test_room_for_index.py"]


@pytest.fixture
def folder(transactional_db, settings, tmp_path):
    """A node with two disks, and the folder for its backups."""
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    settings.RS3GW_BODY_DIRS = [str(tmp_path / name) for name in "ab"]
    clock_shards.init_clock()
    joining.start()
    disk_probes.check_all()
    bucket_writes.create_bucket(name="photos")
    (tmp_path / "key").write_text(KEY)
    yield tmp_path / "backups"
    identity.path().unlink(missing_ok=True)
    identity.load.cache_clear()
    restored_versions.forget()
    for name in ("backup-holds", "backup-folders", "backup-catalogs"):
        shutil.rmtree(settings.RS3GW_DATA_DIR / name, ignore_errors=True)
    (settings.RS3GW_DATA_DIR / restored_settings.FILE_NAME).unlink(missing_ok=True)


@pytest.fixture(autouse=True)
def real_trial(monkeypatch):
    """Skip trial restores, which start a process; return a function that turns them on."""
    run = trial_restore.run
    monkeypatch.setattr(trial_restore, "run", lambda *_: False)
    return lambda: monkeypatch.setattr(trial_restore, "run", run)
