"""A destination that locks every new object gets the copies, and no test objects."""

import pytest

from replication.models import ReplicationRegion
from replication.regions.connections.connecting import run_region_test
from replication.regions.sync_status import canaries


@pytest.fixture(params=["amazon", "B2"])
def vault(connect, request):
    far = connect(request.param)
    far.server.buckets["photos"] = {}
    far.server.versioned.add("photos")
    far.server.locked.add("photos")
    far.put("copy", tags={"team": "red"}, metadata={"notes": "n" * 1945})
    far.send()
    assert far.waiting() == [] and far.shown("copy")
    return far.server


def litter(server):
    keys = [key for key, versions in server.buckets["photos"].items() if versions]
    return [key for key in keys if not key.startswith(("copy", "rs3gw-source/"))] + [
        *server.uploads
    ]


@pytest.mark.parametrize(
    ("denied", "left"), [("", 0), ("AbortMultipartUpload", 0), ("GetBucketObjectLock", 1)]
)
def test_canaries_pass_and_do_not_pile_up(vault, denied, left):
    vault.denied.add(denied)
    assert [canaries.send_canaries() for _ in range(3)] == [1, 1, 1]
    assert len(litter(vault)) == left


def test_canary_fails_when_writes_are_denied(vault):
    vault.denied |= {"PutObject", "CreateMultipartUpload"}
    assert canaries.send_canaries() == 0


@pytest.mark.parametrize(("denied", "left"), [("", 0), ("GetBucketObjectLock", 1)])
def test_connection_test_passes_and_warns_of_the_lock(vault, denied, left):
    vault.denied.add(denied)
    checks = run_region_test(ReplicationRegion.objects.get(name="far")).checks
    verdicts = {check["name"]: check["verdict"] for check in checks}
    assert "failed" not in verdicts.values(), checks
    assert (verdicts["write"], verdicts["object_lock"]) == ("ok", "warning")
    assert len(litter(vault)) == left
