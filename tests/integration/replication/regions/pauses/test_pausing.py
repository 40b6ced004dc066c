"""Rules that are paused or disabled while the region's other rules keep sending."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.log.errors import ControlError
from replication.log.sending import lanes, paused_rules
from replication.log.status import rule_backlog
from replication.log.writes import object_writes
from replication.models import CopyJob, Lane, ReplicationEventRecord, RulePause
from replication.regions.rules import rule_writes
from replication.repair import log_and_tombstone_cleanup
from rs3gw.common import clock
from tests.integration.replication.regions.region_pair import WEST, deliver, put, texts


@pytest.fixture
def rules(regions, west, old, finish):
    """Two rules for one bucket; the copy is complete and the lanes are at the end of the log."""
    made = {
        name: rule_writes.save_rule(
            name=name,
            bucket="photos",
            region=west,
            filter=ReplicationFilter.prefix(prefix),
            priority=priority,
        )
        for name, prefix, priority in (("cats", "cats/", 2), ("all", "", 1))
    }
    for name in made:
        assert finish(f"backfill:{name}").state == "done"
    deliver(WEST)
    return made


def there(regions):
    with regions.at(WEST):
        return {key for key in texts("photos") if not key.startswith("k")}


def test_paused_rule_does_not_block_other_rules(regions, old, rules):
    rule_writes.pause_rule(rules["cats"], author="olga")
    put(old, "cats/1")
    put(old, "dogs/1")
    deliver(WEST)
    assert there(regions) == {"dogs/1"}
    rules["cats"].refresh_from_db()
    assert rule_backlog.backlog_by_rule()["cats"].changes == 1
    rule_writes.resume_rule(rules["cats"], author="olga")
    assert not RulePause.objects.exists()
    assert sorted(deliver(WEST)) == ["applied", "duplicate"]
    assert there(regions) == {"cats/1", "dogs/1"}
    with pytest.raises(ControlError):
        rule_writes.resume_rule(rules["cats"], author="olga")


def test_log_is_kept_for_a_paused_rule(regions, old, rules):
    log_and_tombstone_cleanup.trim_log(before=clock.utcnow())
    rule_writes.pause_rule(rules["cats"], author="olga")
    put(old, "cats/1")
    deliver(WEST)
    log_and_tombstone_cleanup.trim_log(before=clock.utcnow())
    assert ReplicationEventRecord.objects.filter(key="cats/1").exists()


def test_paused_rule_over_outbox_limit_is_backfilled_on_resume(
    regions, old, rules, finish, settings
):
    rule_writes.pause_rule(rules["cats"], author="olga")
    put(old, "cats/1")
    put(old, "cats/2")
    deliver(WEST)
    settings.RS3GW_REGION_OUTBOX_MAX_EVENTS = 1
    paused_rules.enforce_limits()
    assert paused_rules.retention_floors() == {}
    ReplicationEventRecord.objects.all().delete()
    rule_writes.resume_rule(rules["cats"], author="olga")
    assert deliver(WEST) == []
    assert finish("backfill:cats").sent_objects == 2
    assert there(regions) == {"cats/1", "cats/2"}


def test_only_writes_made_while_rule_was_disabled_are_backfilled(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    rule_writes.save_rule(name="out", bucket="photos", region=west, is_enabled=False)
    put(old, "meanwhile")
    object_writes.delete_object(bucket=old, key="k1")
    lanes.ensure_lanes()
    deliver(WEST)
    ReplicationEventRecord.objects.all().delete()
    rule_writes.save_rule(name="out", bucket="photos", region=west, is_enabled=True)
    assert finish("backfill:out").state == "done"
    with regions.at(WEST):
        assert sorted(texts("photos")) == ["k0", "k1", "k2", "k3", "k4", "meanwhile"]


def test_rule_edit_that_does_not_widen_filter_starts_no_backfill(regions, west, rules):
    Lane.objects.update(cursor=7)
    run = CopyJob.objects.get(name="backfill:all").run
    rule_writes.save_rule(name="all", bucket="photos", region=west, compression_level=9)
    assert set(Lane.objects.values_list("cursor", flat=True)) == {7}
    assert CopyJob.objects.get(name="backfill:all").run == run
