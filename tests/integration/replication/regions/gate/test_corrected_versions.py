"""Another region changes the bytes of a locked version only if this region finds them wrong."""

import hashlib
from dataclasses import replace

import pytest

from replication.log.writes import bucket_writes, object_writes
from replication.regions.rules import rule_writes
from rs3gw.bodies import body_reads
from rs3gw.importing.objects.exact_versions import with_preserved_date
from rs3gw.storage.core.objects import WRONG_BYTES, Entry, ObjectHeaders
from rs3gw.storage.errors import WrongBytes
from rs3gw.storage.selectors import find_entry, get_bucket
from tests.integration.replication.lock_settings import configure
from tests.integration.replication.regions.region_pair import WEST, deliver

LATER = "2200-01-01T00:00:00.000Z"
RIGHT, WRONG, FORGED = b"the evidence", b"ecnedive eht", b"a forgery..."


@pytest.fixture
def vault(regions, west):
    """A rule from `photos` to the other region's `vault`; both can lock objects."""
    with regions.at(WEST):
        bucket_writes.create_bucket(name="vault"), configure("vault")
    bucket_writes.create_bucket(name="photos"), configure("photos")
    rule_writes.save_rule(name="dr", bucket="photos", region=west, destination_bucket="vault")


def write(data, *, etag_of=RIGHT, **marks):
    """Write the one locked version of `a`, as an import does; return the other region's answer."""
    bucket, etag = get_bucket("photos"), hashlib.md5(etag_of, usedforsecurity=False).hexdigest()
    headers = ObjectHeaders(
        lock={"mode": "COMPLIANCE", "until": LATER},
        imported={"etag": etag, "version": "first", **marks},
    )
    entry = Entry(bucket_id=bucket.pk, key="a", version_id="first", etag=etag, headers=headers)
    entry = replace(entry, sha256=hashlib.sha256(data).hexdigest(), size_bytes=len(data))
    object_writes.write_entries(bucket, "a", lambda _: [with_preserved_date(entry)], data)
    return deliver(WEST)


def read_copy(regions):
    with regions.at(WEST):
        entry = find_entry(get_bucket("vault"), "a")
        assert entry.headers.lock["until"] == LATER
        return b"".join(body_reads.open_body(entry))


def test_wrong_bytes_are_withheld_and_then_replaced(regions, vault):
    write(WRONG)
    assert write(WRONG, **{WRONG_BYTES: "true"}) == ["applied"]
    with pytest.raises(WrongBytes):
        read_copy(regions)
    assert write(RIGHT) == ["applied"]
    assert read_copy(regions) == RIGHT


@pytest.mark.parametrize(
    ("stored", "data", "more"),
    [
        (RIGHT, FORGED, {}),
        (WRONG, FORGED, {}),
        (WRONG, FORGED, {"etag_of": FORGED}),
        (RIGHT, RIGHT, {"etag_of": FORGED}),
        (RIGHT, RIGHT, {WRONG_BYTES: "true"}),
    ],
    ids=["right bytes", "other wrong bytes", "own entity tag", "entity tag alone", "false mark"],
)
def test_correction_without_proof_is_refused(regions, vault, stored, data, more):
    write(stored)
    assert write(data, **more) == ["parked"]
    assert read_copy(regions) == stored
