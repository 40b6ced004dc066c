"""Encrypted backups are read as a stream."""

import tracemalloc
from itertools import repeat

from rs3gw.backup import backup_encryption

MIB = 2**20


def test_reading_a_backup_does_not_keep_it_in_memory():
    key = backup_encryption.BackupKey("k" * 64, is_passphrase=False)
    stored = backup_encryption.seal(repeat(bytes(MIB), 64), key)
    tracemalloc.start()
    try:
        assert sum(map(len, backup_encryption.unseal(next(stored), stored, key))) == 64 * MIB
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 16 * MIB
