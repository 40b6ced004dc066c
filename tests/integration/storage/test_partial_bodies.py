"""An interrupted body transfer resumes, and only a complete body is installed."""

import hashlib
import os

import pytest

from rs3gw.storage import blobs, file_sums, partial_bodies, unused_bodies
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyBusy, BodyMismatch

BODY = bytes(range(256)) * 4096
SHA256 = hashlib.sha256(BODY).hexdigest()
HALF = len(BODY) // 2


def interrupted_stream(chunk):
    yield chunk
    raise ConnectionResetError


@pytest.fixture
def half():
    with pytest.raises(ConnectionResetError):
        partial_bodies.resume_receive(SHA256, 0, interrupted_stream(BODY[:HALF]))


@pytest.mark.usefixtures("db", "half")
def test_interrupted_transfer_is_kept_and_resumed():
    assert partial_bodies.received_bytes(SHA256) == HALF
    assert not blobs.has_file(SHA256)

    assert partial_bodies.resume_receive(SHA256, HALF, [BODY[HALF:]]) == len(BODY)

    assert blobs.file_path(SHA256).read_bytes() == BODY
    assert partial_bodies.received_bytes(SHA256) == 0


@pytest.mark.usefixtures("db", "half")
def test_resumed_body_has_same_block_checksums_as_uploaded_body():
    """Without them, its first read would hash the whole file."""
    uploaded = blobs.stage([BODY])

    partial_bodies.resume_receive(SHA256, HALF, [BODY[HALF:]])

    received = os.getxattr(blobs.file_path(SHA256), file_sums.ATTRIBUTE)
    assert received == os.getxattr(uploaded.temporary, file_sums.ATTRIBUTE)


@pytest.mark.usefixtures("db", "half")
def test_transfer_can_resume_from_earlier_offset():
    assert partial_bodies.resume_receive(SHA256, 10, [BODY[10:]]) == len(BODY)


@pytest.mark.usefixtures("db", "half")
def test_body_with_wrong_hash_is_discarded():
    with pytest.raises(BodyMismatch):
        partial_bodies.resume_receive(SHA256, HALF, [b"something else"])
    assert partial_bodies.received_bytes(SHA256) == 0
    assert not blobs.has_file(SHA256)


@pytest.mark.usefixtures("db", "half")
def test_resume_offset_beyond_received_bytes_is_refused():
    with pytest.raises(BodyMismatch, match=f"Only {HALF} bytes"):
        partial_bodies.resume_receive(SHA256, HALF + 1, [BODY[HALF + 1 :]])
    assert partial_bodies.received_bytes(SHA256) == HALF


@pytest.mark.usefixtures("db")
def test_concurrent_transfer_of_same_body_is_refused():
    def chunks():
        yield BODY[:HALF]
        with pytest.raises(BodyBusy):
            partial_bodies.resume_receive(SHA256, 0, [BODY])
        yield BODY[HALF:]

    assert partial_bodies.resume_receive(SHA256, 0, chunks()) == len(BODY)
    assert blobs.file_path(SHA256).read_bytes() == BODY


@pytest.mark.usefixtures("db", "half")
def test_abandoned_partial_body_is_collected():
    path = next(data_folder().incoming.glob("*"))
    now = path.stat().st_mtime + 100
    unused_bodies.collect(now=now, grace_seconds=200)
    assert partial_bodies.received_bytes(SHA256) == HALF
    unused_bodies.collect(now=now, grace_seconds=50)
    assert partial_bodies.received_bytes(SHA256) == 0


@pytest.mark.usefixtures("db")
def test_resetting_body_age_prevents_garbage_collection():
    partial_bodies.resume_receive(SHA256, 0, [BODY])
    os.utime(blobs.file_path(SHA256), (0, 0))
    blobs.reset_age(SHA256)
    now = blobs.file_path(SHA256).stat().st_mtime
    unused_bodies.collect(now=now + 10, grace_seconds=50)
    assert blobs.file_path(SHA256).exists()
