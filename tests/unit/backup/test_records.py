"""The records of a backup are validated when they are read."""

import hashlib

import pytest

from rs3gw.backup.core import backup_format
from rs3gw.backup.core.backup_format import BackupDamaged, Writer, read

BODY = b"bytes of an object"
SHA256 = hashlib.sha256(BODY).hexdigest()


class RecordCollector:
    def __init__(self):
        self.rows, self.bodies = [], {}

    def on_manifest(self, manifest):
        pass

    def on_rows(self, table, columns, rows):
        self.rows += rows

    def on_body(self, sha256, chunks):
        self.bodies[sha256] = b"".join(chunks)


def written(sha256=SHA256, body=BODY):
    writer = Writer()
    parts = [writer.manifest({}), writer.rows("a.b", ["x"], ["[1]", "[null]"])]
    return [*parts, *writer.body(sha256, [body[:5], body[5:]]), writer.end()]


def test_records_round_trip_with_any_read_size():
    data, taker = b"".join(written()), RecordCollector()
    totals = read((data[i : i + 7] for i in range(0, len(data), 7)), taker)
    assert (taker.rows, taker.bodies) == ([[1], [None]], {SHA256: BODY})
    assert totals.to_json() == {"rows": 2, "bodies": 1, "body_bytes": len(BODY), "damaged": 0}


@pytest.mark.parametrize("name", ["../../etc/cron.d/evil", "/etc/passwd", SHA256[:-1], "a/../b"])
def test_body_name_must_be_hash_and_not_path(name):
    taker = RecordCollector()
    with pytest.raises(BackupDamaged, match="not a SHA-256 hash"):
        read(written(sha256=name), taker)
    assert taker.bodies == {}


def test_missing_reordered_or_oversized_parts_are_detected():
    parts = written()
    for wrong in (
        parts[:-1],
        parts[1:],
        [parts[0], *parts[2:]],
        [parts[0], parts[1], parts[1], *parts[2:]],
        [*parts, parts[1]],
        [*parts[:3], parts[4], parts[3], *parts[5:]],
        [parts[0], backup_format._HEAD.pack(backup_format.ROWS, 2**32 - 1), b"x" * 100],
        [parts[0], backup_format._HEAD.pack(backup_format.ROWS, 4), b"rows"],
    ):
        with pytest.raises(BackupDamaged):
            read(wrong, RecordCollector())
