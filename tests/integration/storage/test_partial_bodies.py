"""A body is put together from pieces in any order, and installed only if it matches its hash."""

import hashlib
import os

import pytest

from rs3gw.storage.disks import blobs, body_locations, file_sums, partial_bodies
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyBusy, BodyMismatch
from tests.helpers import collector

pytestmark = pytest.mark.usefixtures("db")
DATA = bytes(range(250)) * 400
NAME = hashlib.sha256(DATA).hexdigest()
BODY = NAME, len(DATA)


def write(start, end):
    partial_bodies.write_span(BODY, start, [DATA[start:end]])


def test_pieces_may_overlap_and_come_in_any_order():
    write(70_000, 100_000)
    write(10_000, 30_000)
    write(20_000, 40_000)
    assert partial_bodies.missing_ranges([BODY]) == {NAME: [(0, 10_000), (40_000, 70_000)]}
    assert not partial_bodies.finish(BODY) and not body_locations.confirm(NAME)

    write(0, 70_000)

    assert partial_bodies.finish(BODY) and blobs.file_path(NAME).read_bytes() == DATA
    assert not list(data_folder().incoming.iterdir())
    sums = os.getxattr(blobs.stage([DATA]).temporary, file_sums.ATTRIBUTE)
    assert os.getxattr(blobs.file_path(NAME), file_sums.ATTRIBUTE) == sums


def test_bytes_that_a_power_loss_has_taken_are_asked_for_again():
    write(0, 100_000)
    with next(data_folder().incoming.iterdir()).open("r+b") as file:
        file.write(bytes(4096))

    with pytest.raises(BodyMismatch):
        partial_bodies.finish(BODY)

    assert not body_locations.confirm(NAME) and partial_bodies.missing_ranges([BODY]) == {}


def test_body_is_not_installed_while_somebody_can_write_to_it():
    def late_chunks():
        write(0, 100_000)
        with pytest.raises(BodyBusy):
            partial_bodies.finish(BODY, waits=False)
        yield DATA[:10]

    partial_bodies.write_span(BODY, 0, late_chunks())

    assert not body_locations.confirm(NAME) and partial_bodies.finish(BODY)


def test_finished_body_has_the_block_checksums_of_an_uploaded_one():
    """Without them, its first read would hash the whole file."""
    uploaded = blobs.stage([DATA])
    partial_bodies.write_span(BODY, 0, [DATA])
    partial_bodies.finish(BODY)

    received = os.getxattr(blobs.file_path(BODY[0]), file_sums.ATTRIBUTE)
    assert received == os.getxattr(uploaded.temporary, file_sums.ATTRIBUTE)


def test_offered_body_is_not_collected():
    blobs.stage_raw([DATA]).install()
    os.utime(path := blobs.file_path(BODY[0]), (0, 0))
    blobs.reset_age(BODY[0])
    collector.collect(now=path.stat().st_mtime + 10, grace_seconds=50)
    assert path.exists()


def test_abandoned_pieces_are_collected():
    write(0, 10)
    now = next(data_folder().incoming.iterdir()).stat().st_mtime + 100

    collector.collect(now=now, grace_seconds=50)

    assert partial_bodies.missing_ranges([BODY]) == {}
