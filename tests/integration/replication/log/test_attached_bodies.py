"""The bodies that arrive within a batch, when storing them fails."""

import hashlib

import pytest
from django.db import OperationalError

from replication.log.receiving.attached_bodies import Arrivals
from rs3gw.storage.disks import blobs

pytestmark = pytest.mark.django_db
BODIES = {hashlib.sha256(data).hexdigest(): data for data in (b"a" * 50_000, b"b" * 50_000)}


@pytest.fixture(autouse=True)
def full_database(monkeypatch):
    def fail(*_, **__):
        raise OperationalError("database or disk is full")

    monkeypatch.setattr(blobs, "stage_raw", fail)


def test_failed_bodies_of_another_region_fail_its_batch():
    with pytest.raises(OperationalError):
        Arrivals().store_from_region(BODIES)
