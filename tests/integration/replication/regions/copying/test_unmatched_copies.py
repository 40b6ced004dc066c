"""Copies that a rule no longer matches are kept or removed, and restored on a new match."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.rule_options import OnExit
from replication.core.rules import OnDeselect
from replication.log.errors import ObjectsLeave
from replication.log.writes import bucket_writes, object_writes
from replication.models import CopyJob, DeleteHold
from replication.regions.agreed import definitions
from replication.regions.delete_guard import held_deletes
from replication.regions.rules import rule_writes
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.integration.replication.regions.region_pair import WEST, deliver, put, texts

ALL = {f"k{number}": f"text {number}" for number in range(5)}
ONE = ReplicationFilter.prefix("k1")
LEAVE = f"leave:out:{WEST}:photos"


@pytest.fixture
def save(west):
    def save(wanted=None, left=None, **options):
        wanted = wanted or ReplicationFilter()
        return rule_writes.save_rule(
            name="out", bucket="photos", region=west, filter=wanted, left=left, **options
        )

    return save


@pytest.fixture
def copied(regions, old, finish, save):
    """A bucket whose five objects have been copied."""
    save()
    assert finish("backfill:out").sent_objects == 5
    return old


def there(regions):
    with regions.at(WEST):
        return texts("photos")


def test_narrowing_a_rule_requires_choice_about_unmatched_copies(regions, copied, save):
    with pytest.raises(ObjectsLeave, match="^4 objects that out copies to eu-west-1 would"):
        save(ONE)
    save(ONE, OnDeselect.KEEP)
    assert not CopyJob.objects.filter(name=LEAVE).exists()
    assert there(regions) == ALL
    revision = definitions.RULES.history("out")[-1]
    assert revision.value["left"] == "keep"
    # Nothing more is left behind by these.
    save(ONE, priority=3)
    save()


def test_removed_copies_are_restored_with_same_identity(regions, copied, save, finish):
    with regions.at(WEST):
        dots = set(ObjectVersion.objects.values_list("key", "actor", "seq"))
        put(Bucket.objects.get(name="photos"), "k2", "written there")
    save(ONE, OnDeselect.REMOVE)
    job = finish(LEAVE)
    assert (job.state, job.last_error, job.repaired, job.left) == ("done", "", 4, 0)
    assert there(regions) == {"k1": "text 1", "k2": "written there"}
    assert texts("photos") == ALL
    # A comparison finds nothing amiss, and a second run nothing to do.
    save(ONE)
    assert finish("backfill:out").differing == 0
    save()
    assert finish("backfill:out").differing == 3
    assert there(regions) == {**ALL, "k2": "written there"}
    with regions.at(WEST):
        again = ObjectVersion.objects.exclude(key="k2").values_list("key", "actor", "seq")
        assert set(again) <= dots
    put(copied, "k3", "newer")
    deliver(WEST)
    assert there(regions)["k3"] == "newer"


def test_copy_is_removed_and_restored_as_its_tag_changes(regions, old, save, finish):
    def tag(text):
        object_writes.set_attribute(
            bucket=old, key="k1", version_id=None, name=TAGGING, value=lambda _: {"copy": text}
        )
        deliver(WEST)

    tag("yes")
    tagged = ReplicationFilter.tags([("copy", "yes")])
    save(tagged, on_exit=OnExit.REMOVE)
    assert finish("backfill:out").state == "done"
    assert there(regions) == {"k1": "text 1"}
    tag("no")
    assert there(regions) == {}
    tag("yes")
    assert there(regions) == {"k1": "text 1"}
    tag("no")
    save(on_exit=OnExit.REMOVE)
    assert finish("backfill:out").state == "done"
    assert there(regions) == ALL


def test_mass_removal_of_copies_is_held_by_delete_guard(regions, copied, save, finish, settings):
    settings.RS3GW_DELETE_GUARD_COUNT = 2
    settings.RS3GW_DELETE_GUARD_PERCENT = 0
    save(ONE, OnDeselect.REMOVE)
    job = finish(LEAVE)
    assert job.state == "done"
    assert "held for a decision" in job.last_error
    assert there(regions) == ALL
    with regions.at(WEST):
        hold = DeleteHold.objects.get()
        assert hold.held == 4
        held_deletes.release_deletes(hold, author="olga")
        assert texts("photos") == {"k1": "text 1"}


def test_copies_move_when_rule_changes_destination(regions, copied, save, finish):
    with pytest.raises(ObjectsLeave, match="^5 objects"):
        save(destination_bucket="archive")
    save(left=OnDeselect.REMOVE, destination_bucket="archive")
    assert finish("backfill:out").state == "done"
    assert finish(LEAVE).repaired == 5
    assert finish("backfill:out").differing == 5
    with regions.at(WEST):
        assert (texts("photos"), texts("archive")) == ({}, ALL)
    renames = [{"kind": "prefix", "from": "", "to": "new/"}]
    save(left=OnDeselect.REMOVE, destination_bucket="archive", transforms=renames)
    assert finish(LEAVE).repaired == 5
    finish("backfill:out")
    with regions.at(WEST):
        assert texts("archive") == {f"new/{key}": text for key, text in ALL.items()}


def test_removing_latest_copy_does_not_expose_older_version(regions, old, save, finish):
    bucket_writes.put_bucket_setting(bucket=old, name="versioning", value="Enabled")
    old.refresh_from_db()
    first = put(old, "k1", "small")
    put(old, "k1", "large text")
    save()
    finish("backfill:out")
    small = ReplicationFilter.size(max_bytes=6)
    save(small, OnDeselect.REMOVE)
    assert finish(LEAVE).repaired == 1
    assert there(regions) == {key: text for key, text in ALL.items() if key != "k1"}
    with regions.at(WEST):
        kept = ObjectVersion.objects.filter(key="k1", state="live")
        assert first.version_id in kept.values_list("version_id", flat=True)
    save()
    finish("backfill:out")
    assert there(regions) == {**ALL, "k1": "large text"}


def test_replicas_kept_after_narrowing_a_rule_survive_log_replay(regions, copied, save):
    """Finds: an old change mistaken for one that moves its object out of the new filter."""
    put(copied, "k2", "second")
    object_writes.set_attribute(
        bucket=copied, key="k3", version_id=None, name=TAGGING, value=lambda _: {"a": "1"}
    )
    deliver(WEST)
    save(ONE, OnDeselect.KEEP, on_exit=OnExit.REMOVE)
    assert set(deliver(WEST)) <= {"duplicate", "superseded", "applied"}
    assert there(regions) == {**ALL, "k2": "second"}
    put(copied, "k3", "third")
    deliver(WEST)
    assert "k3" not in there(regions)
