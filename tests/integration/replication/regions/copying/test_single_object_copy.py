"""Copying a single object on request."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.log.errors import ControlError
from replication.log.writes import object_writes
from replication.models import CopyJob
from replication.regions.copying import single_object
from replication.regions.rules import rule_writes
from rs3gw.storage.errors import NoSuchKey
from tests.integration.replication.regions.region_pair import WEST, texts


def copy(bucket, key):
    return single_object.copy_once(bucket=bucket, key=key, region=WEST, author="olga").name


def test_single_object_copy_ignores_rule_filter(regions, west, old, finish):
    rule_writes.save_rule(
        name="out", bucket="photos", region=west, filter=ReplicationFilter.prefix("other/")
    )
    job = finish(copy(old, "k1"))
    assert (job.state, job.last_error, job.sent_objects, job.left) == ("done", "", 1, 0)
    assert str(job).endswith("eu-west-1/photos/k1")
    with regions.at(WEST):
        assert texts("photos") == {"k1": "text 1"}


def test_single_object_copy_needs_existing_object_but_no_rule(
    regions, west, old, finish, monkeypatch
):
    finish(copy(old, "k2"))
    with regions.at(WEST):
        assert texts("photos") == {"k2": "text 2"}
    with pytest.raises(NoSuchKey):
        copy(old, "never")
    name = copy(old, "k3")
    with pytest.raises(ControlError, match="already running"):
        copy(old, "k3")
    object_writes.delete_object(bucket=old, key="k3")
    assert finish(name).last_error == "The object was deleted in the meantime."
    monkeypatch.setattr(single_object, "JOBS_KEPT", 1)
    copy(old, "k4")
    assert sorted(CopyJob.objects.values_list("key", flat=True)) == ["k3", "k4"]
