"""Objects are split to suit a provider, and stay away from one that would not encrypt them."""

import os
from dataclasses import replace

import pytest

from replication.log.sending import operator_actions
from replication.log.writes import object_writes
from replication.models import Delivery, ReplicationRegion
from replication.regions.connections.connecting import run_region_test
from replication.regions.copying import compare_and_copy
from replication.regions.s3_endpoints import core
from rs3gw.common import process_state
from rs3gw.s3 import encryption
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.integration.replication.multipart_objects import put_in_parts
from tests.integration.replication.regions.s3_endpoints.standins import AMAZON, ENCRYPTION, Provider
from tests.integration.replication.verify_jobs import verify

MIB = 2**20
IGNORES_ALL = Provider(ignores_encryption=("PutObject", "CreateMultipartUpload"))
IGNORES_IN_PARTS = Provider(ignores_encryption=("CreateMultipartUpload",))


@pytest.fixture(autouse=True)
def _small_sizes(settings, monkeypatch):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr(compare_and_copy, "RECHECK_DELAY_SECONDS", 0)
    monkeypatch.setattr(core, "SINGLE_BYTES_MAX", 8 * MIB)
    monkeypatch.setattr(core, "PIECE_BYTES", 6 * MIB)


def put_encrypted(far, key, data):
    sealing = encryption.for_new_object({encryption.HEADER: "AES256"}, far.bucket)
    body = blobs.stage([data], key=sealing.data_key)
    headers = ObjectHeaders(encryption=sealing.description)
    object_writes.put_object(bucket=far.bucket, key=key, body=body, headers=headers)


def causes():
    return list(Delivery.objects.filter(state="parked").values_list("cause", flat=True))


@pytest.mark.parametrize(
    ("provider", "sizes_mib"),
    [
        (Provider(parts_max=2), {1: 5, 2: 5, 3: 5}),
        (Provider(parts_max=1000), {1: 5, 2000: 1}),
        (Provider(part_bytes=(7 * MIB, 99 * MIB)), {1: 5, 2: 5, 3: 5}),
        # As many parts as before, with other boundaries.
        (Provider(part_bytes=(5 * MIB, 6 * MIB)), {1: 9, 2: 1}),
        (Provider(part_bytes=(5 * MIB, 6 * MIB)), {1: 7}),
    ],
)
def test_object_is_split_anew_for_a_provider_that_refuses_its_parts(connect, provider, sizes_mib):
    far = connect(provider)
    parts = {number: os.urandom(size * MIB) for number, size in sizes_mib.items()}
    put_in_parts(far, "film", parts)
    far.send()
    far.retry()
    far.retry()
    assert (far.waiting(), far.server.uploads) == ([], {})
    assert far.shown("film").body == b"".join(parts.values())
    job = verify(repairs=True)
    assert (job.is_equal, job.sent_objects) == (True, 0)


def test_object_that_no_parts_suit_is_set_aside(connect):
    far = connect(Provider(parts_max=1, part_bytes=(5 * MIB, 6 * MIB)))
    put_in_parts(far, "film", {1: bytes(5 * MIB), 2: bytes(5 * MIB)})
    far.send()
    for _ in range(4):
        far.retry()
    assert causes() == ["refused"]


@pytest.mark.parametrize(
    ("provider", "verdict"),
    [(AMAZON, "ok"), (IGNORES_ALL, "warning"), (IGNORES_IN_PARTS, "warning")],
)
def test_connection_test_believes_only_the_response_about_encryption(connect, provider, verdict):
    connect(provider)
    test = run_region_test(ReplicationRegion.objects.get(name="far"))
    assert {check["name"]: check["verdict"] for check in test.checks}["encryption"] == verdict


@pytest.mark.parametrize(
    ("provider", "size_bytes"), [(IGNORES_ALL, MIB), (IGNORES_IN_PARTS, 9 * MIB)]
)
def test_encrypted_object_waits_until_the_provider_encrypts(connect, provider, size_bytes):
    far = connect(provider)
    put_encrypted(far, "secret", bytes(size_bytes))
    far.put("plain")
    far.send()
    assert (causes(), far.server.keys("photos")) == (["not_encrypted"], ["plain"])
    assert far.server.received_bytes < 1000
    far.server.provider = AMAZON
    operator_actions.retry_parked(Delivery.objects.filter(state="parked"))
    far.retry()
    assert (far.waiting(), far.shown("secret").headers[ENCRYPTION]) == ([], "AES256")


@pytest.mark.parametrize("size_bytes", [MIB, 9 * MIB])
def test_copy_is_removed_if_a_provider_stops_encrypting(connect, size_bytes):
    far = connect(AMAZON)
    put_encrypted(far, "first", bytes(size_bytes))
    far.send()
    far.server.provider = IGNORES_ALL
    far.server.versioned.add("photos")
    put_encrypted(far, "second", bytes(size_bytes))
    far.send()
    assert (causes(), far.server.buckets["photos"]["second"]) == (["not_encrypted"], [])


def test_comparison_finds_a_plain_copy_of_an_encrypted_object_and_keeps_it(connect):
    far = connect(AMAZON)
    put_encrypted(far, "secret", b"salaries")
    far.send()
    assert verify(repairs=False).is_equal
    [copy] = far.server.buckets["photos"]["secret"]
    plain = {name: text for name, text in copy.headers.items() if name != ENCRYPTION}
    far.server.buckets["photos"]["secret"] = [replace(copy, headers=plain)]
    far.server.provider = IGNORES_ALL
    process_state.reset()
    assert not verify(repairs=False).is_equal
    assert far.shown("secret").body == b"salaries"
