"""Viewing and resolving conflicts, from the service functions to the command."""

import json

import pytest

from replication.core.bucket_config import BucketReplicationConfig
from replication.core.events import EventKind
from replication.core.region import ReplicationRegion
from replication.log import event_log
from replication.log.entry_conversion import entry_from_event
from replication.log.errors import ControlError, StaleEdit
from replication.log.writes import bucket_writes
from replication.manager import AdvancedReplicationManager
from replication.regions.conflicts import resolving
from rs3gw.bodies import body_reads
from rs3gw.common import clock
from rs3gw.storage import selectors, versions
from rs3gw.storage.core.conflict_winner import BadStrategy
from rs3gw.storage.models import Bucket, ConflictRecord, ConflictState
from tests.helpers.command_lines import CommandFailed, call_rs3gw

MERGE = "vector_clock_merge"

pytestmark = pytest.mark.usefixtures("one_shard")


@pytest.fixture
def conflict(region, bucket):
    """A conflict of an object that was written here and a later one of a member."""

    def make(key="k", text="mine", **values):
        region.put(bucket, key, text)
        make.seq += 1
        later_ms = clock.now_ms() + 1000
        assert region.arrive(bucket, key, 4096, make.seq, ms=later_ms, **values) == "applied"
        return ConflictRecord.objects.get(key=key, is_standing=True)

    make.seq = 0
    region.add("node-2", 4096)
    return make


def fresh(bucket):
    return selectors.get_bucket(bucket.name)


def body_of(bucket, key):
    entry = selectors.find_entry(fresh(bucket), key)
    return None if entry is None else b"".join(body_reads.open_body(entry))


def last_event():
    return event_log.read_after(0, event_log.last_position(0) - 1, 1)[0].event


def test_conflict_strategy_is_a_replicated_bucket_setting(region, bucket):
    resolving.save_strategy(bucket=bucket, kind="custom", resolver="largest; newest", author="anna")
    event = last_event()
    assert (event.kind, event.payload["name"]) == (
        EventKind.PUT_BUCKET_SETTING,
        "conflict_resolution",
    )
    assert fresh(bucket).resolution == event.payload["text"]
    assert resolving.get_strategy(fresh(bucket)).resolver == "largest; newest"
    resolving.save_strategy(bucket=fresh(bucket), kind="last_write_wins")
    assert last_event().kind == EventKind.DELETE_BUCKET_SETTING
    assert fresh(bucket).resolution == ""


def test_replication_manager_sets_conflict_strategy(region, bucket):
    regions = [ReplicationRegion(id=name, endpoint="http://h:1") for name in ("us-east-1", "eu")]
    config = BucketReplicationConfig(
        source_region=regions[0], destination_regions=(regions[1],), conflict_resolution=MERGE
    )
    AdvancedReplicationManager().set_bucket_config(bucket.name, config)
    assert str(resolving.get_strategy(fresh(bucket)).kind) == MERGE
    with pytest.raises(BadStrategy):
        wrong = BucketReplicationConfig(
            source_region=regions[0], destination_regions=(regions[1],), conflict_resolver="oldest"
        )
        AdvancedReplicationManager().set_bucket_config(bucket.name, wrong)


def test_strategy_rollout_lists_done_and_waiting_nodes(region, bucket):
    region.add("node-2", 4096)
    resolving.save_strategy(bucket=bucket, kind=MERGE)
    assert resolving.fetch_strategy_rollout(fresh(bucket)).done == ()
    versions.apply_strategies()
    found = resolving.fetch_strategy_rollout(fresh(bucket))
    assert (found.done, found.waiting) == (("node-1",), ("node-2",))
    assert str(found) == "in effect on 1 of 2 nodes; not yet on node-2"


def test_keeping_a_version_resolves_conflict_and_replicates_decision(bucket, conflict):
    record = conflict()
    assert body_of(bucket, "k") == b""
    mine = resolving.choose_conflict_value(record, "oldest")
    kept = resolving.resolve_with_value(record=record, value=mine, author="anna")
    assert body_of(bucket, "k") == b"mine"
    event = last_event()
    assert event.payload["settles"]["by"] == "anna"
    assert entry_from_event(event, bucket).settles == kept.settles
    assert all(kept.context.covers(value.actor, value.seq) for value in record.values.all())
    record.refresh_from_db()
    assert (record.state, record.settled_by) == (ConflictState.RESOLVED, "anna")


def test_losing_version_can_be_restored_later(region, bucket, conflict):
    record = conflict()
    region.put(bucket, "k", "a later write")
    record.refresh_from_db()
    assert (record.state, record.is_standing) == (ConflictState.AUTO, False)
    resolving.resolve_with_value(
        record=record, value=resolving.choose_conflict_value(record, "oldest"), author="anna"
    )
    assert body_of(bucket, "k") == b"mine"


def test_conflict_can_be_resolved_by_keeping_both_versions(bucket, conflict):
    record = conflict()
    shown = resolving.choose_conflict_value(record, "newest")
    resolving.resolve_with_value(record=record, value=shown, others_to="k (mine)", author="anna")
    assert (body_of(bucket, "k"), body_of(bucket, "k (mine)")) == (b"", b"mine")
    other = conflict("other")
    with pytest.raises(ControlError, match="already exists"):
        resolving.resolve_with_value(
            record=other, value=other.values.first(), others_to="k", author="a"
        )
    assert ConflictRecord.objects.get(pk=other.pk).is_standing


def test_delete_conflict_can_be_resolved_either_way(bucket, conflict):
    record = conflict(is_delete=True)
    assert body_of(bucket, "k") is None
    resolving.resolve_with_value(
        record=record, value=resolving.choose_conflict_value(record, "oldest"), author="anna"
    )
    assert body_of(bucket, "k") == b"mine"
    again = conflict("gone", is_delete=True)
    delete = again.values.last()
    resolving.resolve_with_value(record=again, value=delete, author="anna")
    assert body_of(bucket, "gone") is None
    assert ConflictRecord.objects.get(pk=again.pk).state == ConflictState.RESOLVED


def test_decision_on_superseded_conflict_is_rejected_as_stale(region, bucket, conflict):
    record = conflict()
    region.put(bucket, "k", "a later write")
    with pytest.raises(StaleEdit):
        resolving.resolve_with_value(record=record, value=record.values.first(), author="anna")
    assert body_of(bucket, "k") == b"a later write"


def test_bulk_resolution_respects_limit(bucket, conflict):
    resolving.save_strategy(bucket=bucket, kind=MERGE)
    for number in range(4):
        conflict(f"a/{number}")
    conflict("b")
    found = resolving.resolve_conflicts(
        bucket=fresh(bucket), prefix="a/", rule="largest", limit=3, author="anna"
    )
    assert (found.done, found.failed, found.has_more) == (3, (), True)
    assert body_of(bucket, "a/0") == b"mine"
    assert ConflictRecord.objects.filter(state=ConflictState.OPEN).count() == 2


def run(capsys, *arguments):
    call_rs3gw("conflicts", *arguments)
    return capsys.readouterr().out


def test_conflicts_command_lists_shows_and_resolves(bucket, conflict, capsys):
    record = conflict()
    assert f"{bucket.name}  k" in run(capsys, "list", "--bucket", bucket.name)
    told = json.loads(run(capsys, "show", record.identity[:8], "--json"))
    assert [write["size_bytes"] for write in told["writes"]] == [4, 0]
    assert "yes" in run(capsys, "show", record.identity)
    assert "k is" in run(capsys, "resolve", record.identity, "--keep", "largest")
    assert body_of(bucket, "k") == b"mine"
    assert json.loads(run(capsys, "resolve", "--bucket", bucket.name, "--json"))["done"] == 0
    for wrong in (["show", "x"], ["resolve"], ["list", "--bucket", "none"]):
        with pytest.raises(CommandFailed):
            run(capsys, *wrong)


def test_removing_bucket_deletes_its_conflict_records(region, bucket, conflict):
    from replication.repair import log_and_tombstone_cleanup

    conflict(is_delete=True)
    bucket_writes.delete_bucket(bucket=fresh(bucket))
    Bucket.objects.filter(pk=bucket.pk).update(state="deleted")
    log_and_tombstone_cleanup._remove_bucket(Bucket.objects.get(pk=bucket.pk))
    assert not ConflictRecord.objects.exists()
