"""Events are neither lost nor sent too early while members and settings lag behind."""

import json
import threading
from dataclasses import replace
from datetime import timedelta
from itertools import count

import pytest
from aws_lambda_powertools.utilities.parser.models import S3RecordModel

from cluster import conf, selectors
from cluster.errors import PeerUnreachable
from cluster.models import Node
from replication.core.events import EventKind, ReplicationEvent
from replication.log import event_log, register_store
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.writes import bucket_writes
from replication.log.writes.quorum_writes import pusher
from replication.models import MemberFrontier, ReplicationEventRecord
from replication.repair.log_and_tombstone_cleanup import trim_log
from rs3gw.common import clock, hlc, identity
from rs3gw.notifications import capture, delivery, queue, queue_sync, recovery, status, targets
from rs3gw.notifications.core import wait_for_replicas
from rs3gw.notifications.core.wait_for_replicas import HoldPeriod
from rs3gw.storage import selectors as stored
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import ClockShard
from tests.helpers.answers import peers_answer
from tests.helpers.webhooks import rule, subscribe

OTHER_ACTOR = 5 << 8
_numbers = count(1)


def put(s3, *keys):
    for key in keys:
        s3.put_object(Bucket="photos", Key=key, Body=b"x")


def delivered_keys(hook):
    recovery.run_scans()
    delivery.deliver_to_target("hook")
    return [record["s3"]["object"]["key"] for record in hook.records]


def stamp_of_member():
    """Return the stamp of a change that another member makes now, after all changes here."""
    newest = max(hlc.pack(clock.now_ms()), *ClockShard.objects.values_list("hlc", flat=True))
    ClockShard.objects.update(hlc=newest + 1)
    return Stamp(OTHER_ACTOR, next(_numbers), newest + 1)


def receive_rules_from_member(stamp, *events, **filters):
    rules = [{"rule_id": "1", "arn": "", "target": "hook", "events": events, "filters": filters}]
    bucket = stored.get_bucket("photos")
    event = ReplicationEvent(
        kind=EventKind.PUT_BUCKET_SETTING,
        bucket="photos",
        bucket_incarnation=str(bucket.incarnation),
        payload={"name": "notification", "text": json.dumps(rules if events else [])},
        origin_node="node-2",
        origin_region="us-east-1",
        **{name: getattr(stamp, name) for name in ("actor", "seq", "hlc")},
    )
    batch = Batch(sender_node="node-2", sender_region="us-east-1", cluster_id="c", events=(event,))
    apply_batch(batch, Sender(node_id="node-2", region="us-east-1"))


def test_writes_made_before_their_rule_arrived_are_sent_once(s3, hook, monkeypatch):
    monkeypatch.setattr(recovery, "PAGE_ROWS", 2)
    put(s3, "before.jpg")
    saved = stamp_of_member()
    put(s3, "a.jpg", "b.png", "c.jpg")
    s3.delete_object(Bucket="photos", Key="a.jpg")
    saved_again = stamp_of_member()
    put(s3, "d.jpg")
    for stamp in (saved, saved_again):
        receive_rules_from_member(stamp, "s3:ObjectCreated:*", "s3:ObjectRemoved:*", suffix=".jpg")
    put(s3, "after.jpg")
    assert delivered_keys(hook) == ["a.jpg", "c.jpg", "a.jpg", "d.jpg", "after.jpg"]
    assert S3RecordModel.model_validate(hook.records[2]).eventName == "ObjectRemoved:Delete"
    assert status.all_target_statuses()[0].recovered == 4


def test_replaced_rule_applies_to_writes_made_while_it_was_active(s3, hook):
    saved = stamp_of_member()
    s3.put_object(Bucket="photos", Key="k")
    s3.copy_object(Bucket="photos", Key="copy", CopySource="photos/k")
    removed = stamp_of_member()
    put(s3, "copy-too-late")
    receive_rules_from_member(removed)
    receive_rules_from_member(saved, "s3:ObjectCreated:Copy", prefix="copy")
    assert delivered_keys(hook) == ["copy"]


def test_writes_made_before_their_target_arrived_are_sent(s3, hook):
    value = targets.TARGETS.read("hook")
    targets.delete("hook", author="")
    created = stamp_of_member()
    receive_rules_from_member(stamp_of_member(), "s3:ObjectCreated:*")
    recovery.run_scans()
    put(s3, "a")
    register_store.write(targets.TARGETS.scope, "hook", value, stamp=created, author="")
    assert delivered_keys(hook) == ["a"]


def test_writes_trimmed_from_log_are_counted_as_dropped(s3, hook, monkeypatch):
    monkeypatch.setattr(recovery, "TRIM_CHECK_SECONDS", -1)
    saved = stamp_of_member()
    put(s3, "a", "b")
    ReplicationEventRecord.objects.all().delete()
    put(s3, "c")
    receive_rules_from_member(saved, "s3:ObjectCreated:*")
    assert delivered_keys(hook) == ["c"]
    assert status.all_target_statuses()[0].dropped == 2


def test_log_is_not_trimmed_before_it_was_searched_for_missed_events(s3, hook):
    saved, later = stamp_of_member(), clock.utcnow() + timedelta(hours=1)
    put(s3, "a", "b")
    receive_rules_from_member(saved, "s3:ObjectCreated:*")
    trim_log(before=later)
    assert delivered_keys(hook) == ["a", "b"]
    trim_log(before=later)
    assert not ReplicationEventRecord.objects.filter(key="a").exists()


def test_replicated_write_event_passes_amazons_parser(s3, hook):
    put(s3, "k")
    subscribe(s3, rule())
    (row,) = event_log.read_rows([ReplicationEventRecord.objects.get(key="k").pk])
    capture.attach_notifications(
        replace(row.event, origin_region="eu-west-1"), stored.get_bucket("photos")
    )
    assert delivered_keys(hook) == ["k"]
    assert S3RecordModel.model_validate(hook.records[0]).userIdentity.principalId.endswith("cation")


@pytest.fixture
def add_member(s3, hook, settings, monkeypatch):
    """The function adds a member; `hook.member_head` is the head of its queue."""
    hook.member_head = []
    monkeypatch.setattr(delivery, "TURN_SECONDS", 0.3)
    monkeypatch.setattr(delivery, "IDLE_SLEEP_SECONDS", 0.01)
    peers_answer(
        monkeypatch,
        queue_sync.QUEUE.path,
        lambda _: {"sending": False, "head": hook.member_head, "done": {}},
    )

    def add():
        settings.RS3GW_CLUSTER_ENABLED = True
        conf.clear_cache()
        own, now = identity.load(), clock.utcnow()
        for name, actor in ((own.node_id, own.actor), ("node-2", OTHER_ACTOR)):
            Node.objects.create(
                node_id=name,
                actor=actor,
                is_self=name == own.node_id,
                region="us-east-1",
                address="127.0.0.1:9",
                state="active",
                is_member=True,
                last_seen=now,
                state_changed_at=now,
            )
        selectors.invalidate_cache()

    return add


def test_notification_waits_until_peer_has_replicated_the_write(s3, hook, add_member):
    subscribe(s3, rule())
    put(s3, "a", "b")
    add_member()
    hook.member_head = queue.oldest_pending("hook")[:1]
    assert delivered_keys(hook) == ["a"]
    frontiers = dict(ClockShard.objects.values_list("actor", "seq"))
    MemberFrontier.objects.create(
        node_id="node-2",
        actor=OTHER_ACTOR,
        incarnation=1,
        frontiers=frontiers,
        told_at=clock.utcnow(),
    )
    assert delivered_keys(hook) == ["a", "b"]
    assert status.all_target_statuses()[0].sent_early == 0


def test_events_of_deleted_target_do_not_reach_a_new_target_of_its_name(
    s3, hook, add_member, monkeypatch
):
    monkeypatch.setattr(wait_for_replicas, "HOLD_SECONDS", 0.0)
    subscribe(s3, rule())
    put(s3, "old")
    hook.member_head = queue.oldest_pending("hook")
    s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration={})
    targets.delete("hook", author="")
    targets.save("hook", {"endpoint": hook.url, "secret": hook.secret}, author="")
    subscribe(s3, rule())
    put(s3, "new")
    add_member()
    assert delivered_keys(hook) == ["new"]


def test_lagging_peer_delays_notification_only_until_timeout(s3, hook, add_member, monkeypatch):
    monkeypatch.setattr(wait_for_replicas, "HOLD_SECONDS", 0.0)
    subscribe(s3, rule())
    put(s3, "a")
    add_member()
    assert delivered_keys(hook) == ["a"]
    assert status.all_target_statuses()[0].sent_early == 1


def test_failed_peer_does_not_delay_notifications(s3, hook, add_member):
    subscribe(s3, rule())
    put(s3, "a")
    add_member()
    Node.objects.filter(node_id="node-2").update(liveness="failed")
    selectors.invalidate_cache()
    with pytest.MonkeyPatch.context() as patch:
        peers_answer(patch, queue_sync.QUEUE.path, _refuse_connection)
        assert delivered_keys(hook) == ["a"]
    assert status.all_target_statuses()[0].sent_early == 0


def _refuse_connection(_):
    raise PeerUnreachable("The connection was refused.")


def test_notification_config_change_returns_only_after_peer_confirms_it(
    hook, add_member, monkeypatch
):
    confirmed = []

    def push(write, node_ids):
        def confirm():
            confirmed.append(write.event.kind)
            write.confirm(*node_ids)

        threading.Timer(0.05, confirm).start()

    add_member()
    monkeypatch.setattr(pusher, "push", push)
    targets.save("hook", {"retention_days": 1}, author="")
    assert confirmed == [EventKind.PUT_REGISTER]
    bucket = stored.get_bucket("photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="notification", value="[]")
    assert confirmed[-1] == EventKind.PUT_BUCKET_SETTING


def test_notification_backlog_shares_one_timeout_for_lagging_peers():
    hold = HoldPeriod()
    for now, is_any_missing in ((1000, True), (1010, False), (1030, True)):
        hold.update(now, is_any_missing=is_any_missing, is_whole_queue=False)
    assert hold.ends_at(changed_at=0, size_bytes=0) == 1000 + wait_for_replicas.HOLD_SECONDS
    assert (
        hold.ends_at(changed_at=1030, size_bytes=2**40) == 1030 + wait_for_replicas.HOLD_SECONDS_MAX
    )
    hold.update(1031, is_any_missing=False, is_whole_queue=True)
    hold.update(1040, is_any_missing=True, is_whole_queue=True)
    assert hold.ends_at(changed_at=0, size_bytes=0) == 1040 + wait_for_replicas.HOLD_SECONDS
