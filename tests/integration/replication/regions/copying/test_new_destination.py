"""A rule gets another destination: its objects arrive there, and the former copies stay."""

import json
from dataclasses import replace

import pytest

from replication.core.events import ORIGINAL, PLACED
from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.core.rules import OnDeselect
from replication.jobs import controls
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import copy_on_join
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes, object_writes
from replication.models import AppliedActor, CopyJob, ReplicationEventRecord, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.copying import copy_answers
from replication.regions.rules import rule_preview, rule_writes
from replication.regions.sync_status import version_status
from replication.regions.tracing import key_trace
from rs3gw.common import identity, process_state
from rs3gw.storage import clock_shards, conflicts, selectors
from rs3gw.storage.core.attribute_merging import RETENTION, TAGGING
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.models import ConflictRecord, ObjectVersion, VersionAttribute
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

SOUTH = "ap-south-1"
LOCK = {"mode": "COMPLIANCE", "until": "2999-01-01T00:00:00.000Z"}


def bucket(name="photos"):
    return selectors.get_bucket(name)


def rule(region=WEST, source="photos", **options):
    destination = ReplicationRegion.objects.get(name=region)
    options = {"left": OnDeselect.KEEP, **options}
    name = f"{source}-{region}"
    return rule_writes.save_rule(name=name, bucket=source, region=destination, **options)


def change(key, name, value, source="photos"):
    object_writes.set_attribute(
        bucket=bucket(source), key=key, version_id=None, name=name, value=lambda _: value
    )


def state(name):
    """Return the versions of a bucket as its readers see them."""
    rows = ObjectVersion.objects.filter(bucket=bucket(name)).exclude(state="tombstone")
    fields = ("key", "version_id", "state", "etag", "is_latest", "last_modified", "tags")
    return sorted((*row[:-1], json.dumps(row[-1])) for row in rows.values_list(*fields))


def there(regions, name, region=WEST):
    with regions.at(region):
        assert not ConflictRecord.objects.exists()
        return state(name)


@pytest.fixture
def compare(finish):
    def run(region=WEST, source="photos", **options):
        order = JobSpec(kind="verify", region=region, bucket=source, **options)
        return finish(controls.start(order, "asked for", restart=True).name)

    return run


@pytest.fixture
def lead_to(finish):
    def run(name, **options):
        rule(destination_bucket=name, **options)
        return finish(f"backfill:photos-{WEST}")

    return run


@pytest.fixture
def versioning():
    return "Enabled"


@pytest.fixture
def photos(regions, lead_to, versioning):
    """A bucket with an overwritten and a tagged object, copied to `first`. Its log is gone."""
    bucket_writes.create_bucket(name="photos")
    if versioning:
        bucket_writes.put_bucket_setting(bucket=bucket(), name="versioning", value=versioning)
    for key, text in (("a", "one"), ("a", "two"), ("b", "three")):
        put(bucket(), key, text)
    change("b", TAGGING, {"tier": "hot"})
    ReplicationEventRecord.objects.all().delete()
    lead_to("first")
    return state("photos")


@pytest.mark.parametrize("versioning", ["", "Enabled"])
def test_copies_follow_rule_to_new_destination_and_back(regions, photos, lead_to, compare):
    assert lead_to("second").left == 0
    assert there(regions, "first") == there(regions, "second") == photos
    assert compare().differing == 0

    put(bucket(), "a", "newer")
    change("b", TAGGING, {"tier": "cold"})
    deliver(WEST)
    second = state("photos")
    assert (there(regions, "first"), there(regions, "second")) == (photos, second)

    lead_to("first")
    assert there(regions, "first") == second
    version_id = selectors.find_entry(bucket(), "a").version_id
    object_writes.delete_object(bucket=bucket(), key="a", version_id=version_id)
    object_writes.delete_object(bucket=bucket(), key="b")
    deliver(WEST)
    assert (there(regions, "first"), there(regions, "second")) == (state("photos"), second)
    assert compare().differing == 0


def test_log_replay_fills_new_destination(regions, photos):
    put(bucket(), "c")
    change("c", TAGGING, {"late": "yes"})
    deliver(WEST)
    rule(destination_bucket="second")
    deliver(WEST)
    assert there(regions, "second") == [row for row in state("photos") if row[0] == "c"]


def test_changing_destination_prefix_keeps_copies_under_old_keys(regions, photos, lead_to, finish):
    transforms = [{"kind": "prefix", "from": "", "to": "new/"}]
    lead_to("first", transforms=transforms)
    assert there(regions, "first") == photos + [(f"new/{row[0]}", *row[1:]) for row in photos]
    only_b = ReplicationFilter.prefix("b")
    lead_to("first", transforms=transforms, filter=only_b, left=OnDeselect.REMOVE)
    finish(f"leave:photos-{WEST}:{WEST}:photos")
    with regions.at(WEST):
        assert sorted(texts("first")) == ["a", "b", "new/b"]


def test_locked_copy_stays_and_is_also_sent_to_new_destination(regions, photos, lead_to, finish):
    change("b", RETENTION, LOCK)
    deliver(WEST)
    lead_to("second", left=OnDeselect.REMOVE)
    assert finish(f"leave:photos-{WEST}:{WEST}:photos").left == 1
    assert finish(f"backfill:photos-{WEST}").left == 0
    assert there(regions, "second") == photos
    with regions.at(WEST):
        assert texts("first") == {"b": "three"}
        for name in ("first", "second"):
            assert selectors.find_entry(bucket(name), "b").headers.lock["until"] == LOCK["until"]


def test_recreated_destination_is_refilled(regions, photos, compare):
    with regions.at(WEST):
        for key, version_id, *_ in photos:
            object_writes.delete_object(bucket=bucket("first"), key=key, version_id=version_id)
        bucket_writes.delete_bucket(bucket=bucket("first"))
        bucket_writes.create_bucket(name="first")
    assert (compare().repaired, compare().differing) == (2, 0)
    assert there(regions, "first") == photos


def test_missed_delete_is_found_in_a_second_destination(regions, photos, lead_to, compare):
    lead_to("second")
    assert compare().differing == 0
    ObjectVersion.objects.filter(key="b").delete()
    assert compare(is_dry_run=True).causes == {"deleted_here": 1}


def test_members_rebuild_new_destination_bucket_from_event_log(regions, photos, lead_to):
    lead_to("second")
    change("a", TAGGING, {"late": "yes"})
    deliver(WEST)
    with regions.at(WEST):
        expected = state("first"), state("second")
        events = tuple(entry.event for entry in event_log.read_after(0, 0, 500))
        settings = {event.bucket for event in events if event.payload.get("name") == "versioning"}
        assert "second" in settings
        for order in (events, events[::-1]):
            for model in (ObjectVersion, VersionAttribute, AppliedActor):
                model.objects.all().delete()
            for event in filter(lambda event: event.version_id and event.bucket, order):
                apply_batch(batch_of(event), Sender(node_id="member", region=WEST))
            assert (state("first"), state("second")) == expected


def batch_of(event):
    return Batch(
        sender_node="other",
        sender_region=event.origin_region,
        cluster_id="c",
        events=(event,),
        inline_bodies=copy_on_join.inline_bodies_of([event]),
        bucket_records=bucket_records({event.bucket_incarnation}),
    )


def test_copy_to_new_destination_from_lagging_member_keeps_old_copy(regions, photos):
    with regions.at(WEST):
        second = bucket_writes.create_bucket(name="second")
        [event] = copy_on_join.batch_from_entries(
            [selectors.find_entry(bucket("first"), "b")]
        ).events
        payload = {**event.payload, PLACED: event.payload[PLACED] + 2, "copied": True}
        place = {"bucket": "second", "bucket_incarnation": str(second.incarnation)}
        moved = replace(event, payload=payload, **place)
        apply_batch(batch_of(moved), Sender(node_id="member", region=WEST))
        assert (state("first"), texts("second")) == (photos, {"b": "three"})


def test_version_reaches_two_buckets_by_direct_and_chained_routes(
    regions, photos, lead_to, finish, compare
):
    with regions.at(SOUTH):
        identity.ensure()
        clock_shards.init_clock()
    for here, other in ((SOUTH, EAST), (SOUTH, WEST), (EAST, SOUTH), (WEST, SOUTH)):
        with regions.at(here):
            region_writes.save_region(name=other, endpoints=["127.0.0.2:9"], pairing_key="k" * 32)
    rule(SOUTH, destination_bucket="direct")
    finish(f"backfill:photos-{SOUTH}")
    lead_to("second")
    with regions.at(WEST):
        rule(SOUTH, "second", destination_bucket="chained", forwards=True)
        finish(f"backfill:second-{SOUTH}")
    put(bucket(), "c")
    change("b", TAGGING, {"tier": "cold"})
    object_writes.delete_object(bucket=bucket(), key="a", version_id=photos[0][1])
    deliver(SOUTH)
    deliver(WEST)
    with regions.at(WEST):
        deliver(SOUTH)
        assert compare(SOUTH, "second").differing == 0
    assert there(regions, "direct", SOUTH) == there(regions, "chained", SOUTH) == state("photos")


def test_reverse_rule_sends_back_edits_of_replicas_but_not_the_replicas(
    regions, photos, lead_to, finish
):
    lead_to("second")
    dots = set(ObjectVersion.objects.values_list("actor", "seq"))
    with regions.at(WEST):
        rule(EAST, "second", destination_bucket="photos")
        assert finish(f"backfill:second-{EAST}").sent_objects == 0
        assert version_status.is_replica(selectors.find_entry(bucket("second"), "a"))
        change("a", TAGGING, {"from": "west"}, "second")
        deliver(EAST)
    assert set(ObjectVersion.objects.values_list("actor", "seq")) == dots
    assert selectors.find_entry(bucket(), "a").headers.tags == {"from": "west"}
    assert there(regions, "first") == photos


def test_event_with_local_only_placeholder_fields_from_region_is_parked(regions, photos):
    [event] = copy_on_join.batch_from_entries([selectors.find_entry(bucket(), "b")]).events
    for fields in ({PLACED: STAND_IN + 1}, {ORIGINAL: {}}):
        batch = batch_of(replace(event, payload={**event.payload, **fields}))
        with regions.at(WEST):
            assert apply_batch(batch, Sender(node_id="other", region=EAST))[0].code == "parked"


def status():
    process_state.reset()
    return version_status.replication_status(bucket(), selectors.find_entry(bucket(), "b")).status


def test_existing_objects_are_pending_until_their_job_is_done(photos, finish):
    rule(destination_bucket="second")
    deliver(WEST)
    assert status() == "PENDING"
    finish(f"backfill:photos-{WEST}")
    assert status() == "COMPLETED"


def test_remote_region_can_query_only_its_own_objects_in_destination_bucket(
    regions, photos, lead_to, compare, monkeypatch
):
    monkeypatch.setattr(copy_answers, "ROWS_MAX", 2)
    with regions.at(WEST):
        bucket_writes.create_bucket(name="theirs")
        for number in range(5):
            put(bucket("theirs"), f"0-secret-{number}")
    lead_to("theirs")
    assert compare().differing == 0
    place = {"bucket": "theirs", "incarnation": "0" * 32, "account": "root"}
    span = {"after": "", "until": "", "through": 2**62, "has_same_keys": True, "sum": "0"}
    span |= {"since": 0, "refills": False}
    with regions.at(WEST):
        answer = copy_answers.handle_comparison(EAST, {**place, **span, "count": 0, "items": []})
        assert "secret" not in json.dumps(answer)
        assert key_trace.handle_region_query(EAST, {**place, "key": "0-secret-1"}) == {
            "served": None
        }
        assert key_trace.handle_region_query(EAST, {**place, "key": "b"})["served"]
        asked = {"bucket": "theirs", "account": "bob"}
        assert key_trace.handle_region_query(EAST, asked) == {"versioning": None}


def test_verify_reports_objects_missing_when_destination_refuses_source(regions, photos, compare):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="theirs", owner="bob")
    rule(destination_bucket="theirs")
    assert compare(is_dry_run=True).left >= 1


def test_verify_reports_remote_delete_marker_that_source_has_lost(regions, photos, compare):
    gone = object_writes.delete_object(bucket=bucket(), key="b")
    event = event_log.read_after(0, 0, 500)[-1].event
    ObjectVersion.objects.filter(version_id=gone.version_id).delete()
    ObjectVersion.objects.filter(key="b").update(is_latest=True, listed_sum=None, entry_sum=None)
    ReplicationEventRecord.objects.filter(seq=event.seq).update(actor=1 << 40)
    deliver(WEST)
    job = compare()
    assert (job.left, job.causes) == (1, {"unknown_write": 1})
    put(bucket(), "b", "again")
    deliver(WEST)
    assert compare().differing == 0
    # The tables of conflicts are not kept by region.
    conflicts.delete_records(list(ConflictRecord.objects.all()))


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(resource):
    arn = f"arn:aws:s3:::{resource}"
    return {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": arn}


def policy_there(regions):
    with regions.at(WEST):
        text = bucket_writes.get_bucket_setting(bucket("first"), "policy")
    return text and json.loads(text)["Statement"]


def test_policy_of_copy_is_rewritten_for_rules_destination(regions, photos, lead_to):
    text = policy(allow("photos/${aws:username}/*"))
    bucket_writes.put_bucket_setting(bucket=bucket(), name="policy", value=text)
    deliver(WEST)
    assert policy_there(regions) == [allow("first/${aws:username}/*")]
    lead_to("first", transforms=[{"kind": "prefix", "from": "", "to": "new/"}])
    assert policy_there(regions) == [allow("first/new/${aws:username}/*")]
    strips = [{"kind": "prefix", "from": "a", "to": ""}]
    lead_to("first", transforms=strips, filter=ReplicationFilter.prefix("a"))
    assert policy_there(regions) is None
    saved = rule(
        destination_bucket="first", transforms=strips, filter=ReplicationFilter.prefix("a")
    )
    regions.is_down = True
    assert (
        "Statement 1 of the policy stays here" in rule_preview.preview(saved.to_rule()).warnings[-1]
    )
    regions.is_down = False
    lead_to("first", transforms=(), filter=ReplicationFilter())
    assert policy_there(regions) == [allow("first/${aws:username}/*")]


@pytest.mark.parametrize(("prefix", "is_kept"), [("", False), ("other/", True)])
def test_replicated_policy_never_exposes_replicas_of_another_source_bucket(
    regions, photos, lead_to, finish, prefix, is_kept
):
    lead_to("first", transforms=[{"kind": "prefix", "from": "", "to": "new/"}])
    bucket_writes.put_bucket_setting(
        bucket=bucket(), name="policy", value=policy(allow("photos/*"))
    )
    deliver(WEST)
    bucket_writes.create_bucket(name="payroll")
    steps = [{"kind": "prefix", "from": "", "to": prefix}]
    rule(source="payroll", destination_bucket="first", transforms=steps)
    for job in CopyJob.objects.filter(state="running"):
        finish(job.name)
    assert policy_there(regions) == ([allow("first/new/*")] if is_kept else None)


def test_replica_bucket_named_like_other_source_bucket_gets_no_allow_or_acl(regions, photos):
    bucket_writes.create_bucket(name="first")
    denies = allow("photos/*") | {"Effect": "Deny"}
    for name, text in (("policy", policy(allow("photos/*"), denies)), ("acl", "{}")):
        bucket_writes.put_bucket_setting(bucket=bucket(), name=name, value=text)
    deliver(WEST)
    assert policy_there(regions) == [allow("first/*") | {"Effect": "Deny"}]
    with regions.at(WEST):
        assert bucket_writes.get_bucket_setting(bucket("first"), "acl") is None


def test_policy_that_was_copied_unchanged_before_1901a5e7_is_corrected(regions, photos, compare):
    denies = allow("photos/secret/*") | {"Effect": "Deny"}
    bucket_writes.put_bucket_setting(bucket=bucket(), name="policy", value=policy(denies))
    event = event_log.read_after(0, 0, 500)[-1].event
    with regions.at(WEST):
        place = {"bucket": "first", "bucket_incarnation": str(bucket("first").incarnation)}
        apply_batch(batch_of(replace(event, **place)), Sender(node_id="old", region=EAST))
    assert policy_there(regions) == [denies]
    compare()
    assert policy_there(regions) == [allow("first/secret/*") | {"Effect": "Deny"}]
