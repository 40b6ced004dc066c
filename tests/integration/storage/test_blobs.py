"""Bodies are stored atomically and collected when nothing references them."""

import hashlib
import os

import pytest
from django.conf import settings

from rs3gw.common import clock
from rs3gw.storage import rows
from rs3gw.storage.core import encrypted_bodies
from rs3gw.storage.core.checksums import ALGORITHMS, checksum_of
from rs3gw.storage.disks import blobs, body_locations, file_sums, writeback
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import EntityTooLarge
from rs3gw.storage.models import InlineBody, ObjectVersion
from tests.helpers import collector

LARGE = os.urandom(300_000)
LARGE_SHA256 = hashlib.sha256(LARGE).hexdigest()
HOUR_SECONDS = 3600.0
KEY = bytes(range(32))


def chunks(data, size_bytes=64 * 1024):
    return (data[start : start + size_bytes] for start in range(0, len(data), size_bytes))


def incoming_files():
    return list(data_folder().incoming.glob("*"))


def test_small_body_stays_in_memory():
    body = blobs.stage([b"he", b"llo"])
    assert body.inline == b"hello"
    assert body.md5_hex == hashlib.md5(b"hello").hexdigest()
    assert body.sha256_hex == hashlib.sha256(b"hello").hexdigest()


def test_large_body_is_a_file_named_by_its_hash(db):
    body = blobs.stage(chunks(LARGE))
    assert body.inline is None
    assert not body_locations.confirm(LARGE_SHA256)
    body.install()
    assert blobs.file_path(LARGE_SHA256).read_bytes() == LARGE
    found = file_sums.read_range(blobs.open_checked(LARGE_SHA256, None)[0], LARGE_SHA256, 10, 20)
    assert b"".join(found) == LARGE[10:30]


@pytest.mark.parametrize("piece_bytes", [len(LARGE), 100_000, 5000])
def test_body_is_whole_and_private_whatever_size_was_expected(db, piece_bytes):
    blobs.stage(chunks(LARGE, piece_bytes), expected_bytes=piece_bytes).install()
    assert blobs.file_path(LARGE_SHA256).read_bytes() == LARGE
    assert blobs.file_status(LARGE_SHA256).st_mode & 0o077 == 0


def test_discarded_body_leaves_no_temporary_file():
    body = blobs.stage(chunks(LARGE))
    body.discard()
    assert incoming_files() == []


def test_interrupted_upload_leaves_no_temporary_file():
    def broken():
        yield LARGE
        raise ConnectionResetError("the client left")

    with pytest.raises(ConnectionResetError):
        blobs.stage(broken())
    assert incoming_files() == []


def test_body_over_the_limit_is_refused(settings):
    settings.RS3GW_OBJECT_SIZE_MAX_BYTES = 200_000
    with pytest.raises(EntityTooLarge):
        blobs.stage(chunks(LARGE))
    assert incoming_files() == []


def test_referenced_body_is_never_collected(put):
    put("kept", LARGE)
    for _ in range(3):
        collector.collect(now=clock.now() + HOUR_SECONDS, grace_seconds=1)
    assert blobs.file_path(LARGE_SHA256).exists()


def test_unreferenced_body_is_collected_after_grace_period(put):
    put("gone", LARGE)
    ObjectVersion.objects.all().delete()
    assert collector.collect(now=clock.now(), grace_seconds=HOUR_SECONDS) == 0
    assert blobs.file_path(LARGE_SHA256).exists()
    collector.collect(now=clock.now() + HOUR_SECONDS, grace_seconds=1)
    with blobs.open_checked(LARGE_SHA256, None)[0] as file:
        assert file.read() == LARGE, "the trash still serves it"
    assert collector.collect(now=clock.now() + 2 * HOUR_SECONDS, grace_seconds=1) == 1
    assert blobs.open_checked(LARGE_SHA256, None)[0] is None


def test_body_referenced_again_is_restored_from_trash(put):
    put("gone", LARGE)
    ObjectVersion.objects.all().delete()
    collector.collect(now=clock.now() + HOUR_SECONDS, grace_seconds=1)
    assert data_folder().trash_path(LARGE_SHA256).exists()
    put("back", LARGE)
    collector.collect(now=clock.now() + 2 * HOUR_SECONDS, grace_seconds=1)
    assert blobs.file_path(LARGE_SHA256).read_bytes() == LARGE


def test_unreferenced_inline_bodies_are_collected(put):
    put("kept", b"kept")
    put("gone", b"gone")
    ObjectVersion.objects.filter(key="gone").delete()
    collector.collect(now=clock.now() + HOUR_SECONDS, grace_seconds=1)
    assert rows.read_inline(hashlib.sha256(b"kept").hexdigest()) == b"kept"
    assert InlineBody.objects.count() == 1


def test_body_files_are_stored_in_data_directory():
    assert str(blobs.file_path(LARGE_SHA256)).startswith(str(settings.RS3GW_DATA_DIR))


def test_size_limit_excludes_encryption_overhead(settings):
    settings.RS3GW_OBJECT_SIZE_MAX_BYTES = len(LARGE)
    body = blobs.stage(chunks(LARGE), key=KEY)
    stored = body.temporary.read_bytes()
    assert body.size_bytes == len(LARGE)
    assert body.plain_sha256_hex == LARGE_SHA256
    assert body.md5_hex == hashlib.md5(LARGE).hexdigest()
    assert body.sha256_hex == hashlib.sha256(stored).hexdigest()
    assert len(stored) == encrypted_bodies.encrypted_size(len(LARGE))
    body.discard()


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
def test_body_one_byte_over_limit_is_refused(settings, key):
    settings.RS3GW_OBJECT_SIZE_MAX_BYTES = len(LARGE) - 1
    with pytest.raises(EntityTooLarge):
        blobs.stage(chunks(LARGE), key=key)
    assert incoming_files() == []


def test_size_limit_for_peer_bodies_allows_encryption_overhead(settings):
    settings.RS3GW_OBJECT_SIZE_MAX_BYTES = len(LARGE)
    stored = b"".join(encrypted_bodies.encrypt_stream(chunks(LARGE), KEY, b"saltsalt"))
    body = blobs.stage_raw(chunks(stored))
    assert body.sha256_hex == hashlib.sha256(stored).hexdigest()
    assert body.size_bytes == len(stored)
    body.discard()
    with pytest.raises(EntityTooLarge):
        blobs.stage_raw(chunks(stored + b"x"))
    assert incoming_files() == []


@pytest.mark.parametrize("algorithm", ALGORITHMS)
def test_digests_of_a_large_body_equal_those_of_one_pass(algorithm):
    pieces = [os.urandom(300_001) for _ in range(8)]
    whole = b"".join(pieces)

    body = blobs.stage(pieces, algorithms=[algorithm])
    body.discard()

    assert body.md5_hex == hashlib.md5(whole, usedforsecurity=False).hexdigest()
    assert body.sha256_hex == hashlib.sha256(whole).hexdigest()
    assert body.checksums == {algorithm: checksum_of(algorithm, whole)}


@pytest.mark.parametrize("stays_cached", [True, False])
def test_only_a_copy_that_nobody_reads_is_dropped_from_the_page_cache(monkeypatch, stays_cached):
    dropped, advise = [], os.posix_fadvise

    def record(descriptor, start, length, advice):
        dropped.append(start + length)
        advise(descriptor, start, length, advice)

    monkeypatch.setattr(os, "posix_fadvise", record)
    data = os.urandom(2 * writeback.CACHED_BYTES)
    body = blobs.stage_raw(chunks(data), stays_cached=stays_cached)
    assert body.temporary.read_bytes() == data
    assert max(dropped, default=0) == (0 if stays_cached else writeback.CACHED_BYTES)
    body.discard()
