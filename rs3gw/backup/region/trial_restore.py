"""Restores settings and a sample of the index into a temporary folder, with the usual command."""

import shutil
import threading
from pathlib import Path

from django.conf import settings

from rs3gw.backup import serve_backup, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.scheduling import Secrets
from rs3gw.backup_status.core import read_budget
from rs3gw.backup_status.core.backup_plans import Schedule

FOLDER_PREFIX = "backup-trial-"


def run(schedule: Schedule, own: Secrets, name: HeadName, must_stop: threading.Event) -> bool:
    """Return False if it was stopped; raises `BackupError` if it fails."""
    folder = Path(settings.RS3GW_DATA_DIR, FOLDER_PREFIX + schedule.id)
    manifest = services.with_secrets({"region": settings.RS3GW_REGION})
    key = BackupKey(own.key, is_passphrase=False)
    shutil.rmtree(folder, ignore_errors=True)
    try:
        folder.mkdir(mode=0o700)
        words = serve_backup.words_for(schedule, str(name))
        words.append(f"--trial-rows={read_budget.trial_rows(schedule)}")
        backup = serve_backup.Restorable(manifest, words, key, own.secret_key)
        return serve_backup.restore_into(folder, backup, must_stop)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
