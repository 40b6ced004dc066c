"""The settings of a mirror's buckets at the standby, and the changes that wait for approval."""

import json
from datetime import timedelta

import pytest

from replication.core.events import MIRRORED
from replication.log.writes import bucket_writes, history_period, object_writes
from replication.log.writes.register_writes import write_register
from replication.models import CopyJob, ReplicationEventRecord, ReplicationRegion
from replication.regions.agreed import mirror_terms
from replication.regions.copying.job_scheduler import start_resync
from replication.regions.delete_guard.held_deletes import put_delete_guard
from replication.regions.delete_undo.tasks import work_on_kept_deletes
from replication.regions.kept_deletes import undo_choice
from replication.regions.rules.rule_writes import save_rule
from replication.regions.standby import approvals, held_changes, outgoing_settings
from rs3gw.common import clock
from rs3gw.notifications import queue, recovery, targets
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle import expiry_run
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage.models import ObjectVersion
from rs3gw.storage.selectors import find_bucket, find_entry, get_bucket
from tests.helpers.mirrors import activate_mirror, fail_over
from tests.integration.alerts.due_alerts import due_alerts
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

EXPIRE = (
    "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>"
    "<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
)
NOTIFY = (
    "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::hook</Queue>"
    "<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
)
POLICY = json.dumps(
    {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"}}
)


def photos():
    return get_bucket("photos")


def stored():
    return bucket_writes.get_bucket_settings(photos())


def write(name, document):
    handlers.get_handler(name).write(photos(), document, author="")


def put_setting(name, text):
    bucket_writes.put_bucket_setting(bucket=photos(), name=name, value=text)


def keep_history(days, **options):
    history_period.save(photos(), days=days, author="eve", **options)


def history_days():
    return json.loads(photos().history or "{}").get("days", 0)


def lock(days=0, mode="GOVERNANCE"):
    retention = f"<DefaultRetention><Mode>{mode}</Mode><Days>{days}</Days></DefaultRetention>"
    put_setting("versioning", "Enabled")
    put_setting(
        "object_lock",
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
        f"{f'<Rule>{retention}</Rule>' if days else ''}</ObjectLockConfiguration>",
    )


def expire():
    later = clock.utcnow() + timedelta(days=9)
    # No worker finishes the first copy here, for which the rules would wait.
    expiry_run.LifecycleScan(
        now=later, day_seconds=86_400, start=expiry_run.Checkpoint(), is_forced=True
    ).run(is_acting=True)


def waiting():
    return [change.kind for change in held_changes.awaiting_approval()]


def add_rule(region):
    save_rule(
        name="mirror",
        bucket="photos",
        region=ReplicationRegion.objects.get(name=region),
        expiries=True,
    )


def start_mirror(regions, **terms):
    since_ms = clock.now_ms() + 1
    clock.sleep(0.002)
    for here, there in ((WEST, EAST), (EAST, WEST)):
        with regions.at(here):
            activate_mirror(there, origin=EAST, since_ms=since_ms, **terms)
    add_rule(WEST)
    deliver(WEST)


def switch_to_west(regions):
    clock.sleep(0.002)
    fail_over(WEST, main=WEST)
    with regions.at(WEST):
        fail_over(EAST, main=WEST)
        add_rule(EAST)


@pytest.fixture
def bucket(regions, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    return bucket_writes.create_bucket(name="photos")


@pytest.fixture
def mirrored(regions, bucket):
    start_mirror(regions)
    return regions


@pytest.fixture
def notified(bucket, settings, monkeypatch):
    """The regions that have queued a notification, in order."""
    targets.save("hook", {"endpoint": "http://127.0.0.1:9/", "is_enabled": False}, author="")
    write("notification", NOTIFY)
    found, append = [], queue.append

    def record(*arguments):
        found.append(settings.RS3GW_REGION)
        return append(*arguments)

    monkeypatch.setattr(queue, "append", record)
    return found


@pytest.mark.parametrize("is_in_log", [True, False])
def test_existing_settings_reach_the_standby(regions, notified, finish, is_in_log):
    keep_history(30)
    keep_history(7, delete_older=True)
    put_delete_guard(photos(), {"count": 0}, author="")
    put(photos(), "large", "more than the quota")
    write("quota", '{"quota_bytes": 2}')
    write("lifecycle", EXPIRE)
    put_setting("logging", '{"bucket": "absent", "prefix": ""}')
    expected = stored()
    assert "quota" in expected
    put_setting("replication", "{}")
    if not is_in_log:
        ReplicationEventRecord.objects.all().delete()
    start_mirror(regions)
    if not is_in_log:
        assert finish(start_resync(WEST, author="").name).state == "done"
    with regions.at(WEST):
        assert (stored(), waiting()) == (expected, [])
        assert texts("photos") == {"large": "more than the quota"}
        assert handlers.get_handler("logging").warnings(photos()) == [
            "This has no effect here while this region is the standby.",
            "Logs are dropped: root has no bucket absent in this region.",
        ]


def test_settings_of_excluded_bucket_stay_in_their_region(regions, bucket, monkeypatch):
    start_mirror(regions, exclude=("pho*",))
    keep_history(7)
    deliver(WEST)
    # The receiver decides for itself.
    monkeypatch.setattr(
        outgoing_settings,
        "marked",
        lambda event, _: event.payload.update({MIRRORED: True}) or event,
    )
    write("lifecycle", EXPIRE)
    assert deliver(WEST) == ["superseded"]
    with regions.at(WEST):
        assert stored().keys() == {"versioning"}


def test_standby_bucket_settings_replicate_back_only_after_failover(mirrored):
    fail_over(WEST, main=WEST)
    with mirrored.at(WEST):
        fail_over(EAST, main=WEST)
        add_rule(EAST)
        put_setting("policy", POLICY)
        write("lifecycle", EXPIRE)
        expected = stored()
        deliver(EAST)
    assert stored() == expected
    fail_over(WEST, main=EAST)
    with mirrored.at(WEST):
        keep_history(5)
        assert set(deliver(EAST)) == {"retry"}
    assert stored() == expected


@pytest.mark.parametrize(
    ("kind", "strong", "weak"),
    [
        ("history", lambda: keep_history(30), lambda: keep_history(1)),
        ("history", lambda: keep_history(30), lambda: keep_history(0)),
        ("history", lambda: keep_history(30), lambda: keep_history(30, delete_older=True)),
        ("object_lock", lambda: lock(30), lambda: lock(29)),
        ("object_lock", lambda: lock(30), lock),
        ("object_lock", lambda: lock(30, "COMPLIANCE"), lambda: lock(90)),
        (
            "versioning",
            lambda: put_setting("versioning", "Enabled"),
            lambda: put_setting("versioning", "Suspended"),
        ),
        (
            "delete_guard",
            lambda: put_setting("delete_guard", '{"count": 5}'),
            lambda: put_setting("delete_guard", '{"count": 0}'),
        ),
        (
            "delete_guard",
            lambda: put_setting("delete_guard", '{"count": 5}'),
            lambda: put_setting("delete_guard", '{"count": 5, "window_seconds": 1}'),
        ),
    ],
)
def test_less_protective_bucket_setting_needs_approval_at_standby(mirrored, kind, strong, weak):
    strong()
    protective = stored()
    # Both are in one batch.
    weak()
    expected = stored()
    deliver(WEST)
    with mirrored.at(WEST):
        assert (stored(), waiting()) == (protective, [kind])
        approvals.approve(held_changes.awaiting_approval()[0].id, author="olga")
        assert (stored(), held_changes.list_changes()) == (expected, [])


def test_setting_change_rejected_at_standby_stays_rejected_after_resync(mirrored, finish):
    keep_history(30)
    keep_history(1)
    deliver(WEST)
    with mirrored.at(WEST):
        approvals.reject(held_changes.awaiting_approval()[0].id, author="olga")
    CopyJob.objects.all().delete()
    finish(start_resync(WEST, author="").name)
    with mirrored.at(WEST):
        assert (history_days(), waiting()) == (30, [])
    keep_history(40)
    deliver(WEST)
    with mirrored.at(WEST):
        assert (history_days(), held_changes.list_changes()) == (40, [])


def test_approval_applies_only_to_the_change_that_was_shown(mirrored, admin_client):
    keep_history(30)
    keep_history(29)
    deliver(WEST)
    with mirrored.at(WEST):
        [shown] = admin_client.get("/api/held-changes/").json()["results"]
        assert "Rs3gwWeakeningHeld" in due_alerts()
    assert shown["description"] == "Shorten history from 30 days to 29 days."
    keep_history(1)
    deliver(WEST)
    switch_to_west(mirrored)
    with mirrored.at(WEST):
        assert admin_client.post(f"/api/held-changes/{shown['id']}/approve/").status_code == 400
        assert "30 days to 1 day." in admin_client.get("/admin/held-changes/").text
        assert "wait for approval: photos" in admin_client.get("/admin/").text
        decision = {"id": held_changes.awaiting_approval()[0].id, "approve": ""}
        admin_client.post("/admin/held-changes/decide/", decision)
        assert history_days() == 1


def test_standby_keeps_default_retention_after_mirror_ends(mirrored):
    lock(30)
    deliver(WEST)
    for here, there in ((WEST, EAST), (EAST, WEST)):
        with mirrored.at(here):
            write_register(mirror_terms.MIRRORS, there, None)
    lock()
    deliver(WEST)
    put(photos(), "new")
    deliver(WEST)
    with mirrored.at(WEST):
        assert waiting() == ["object_lock"]
        assert find_entry(photos(), "new", None).headers.lock["mode"] == "GOVERNANCE"


def test_lifecycle_runs_only_in_the_main_region(mirrored):
    write("lifecycle", EXPIRE)
    put(photos(), "first")
    deliver(WEST)
    with mirrored.at(WEST):
        expire()
        assert texts("photos").keys() == {"first"}
    expire()
    put(photos(), "second")
    deliver(WEST)
    switch_to_west(mirrored)
    expire()
    assert texts("photos").keys() == {"second"}
    with mirrored.at(WEST):
        assert texts("photos").keys() == {"second"}
        expire()
        deliver(EAST)
    assert texts("photos") == {}


def test_writable_standby_does_not_run_lifecycle_rules(regions, bucket):
    start_mirror(regions, writes="both")
    write("lifecycle", EXPIRE)
    put(photos(), "kept")
    deliver(WEST)
    with regions.at(WEST):
        expire()
        with pytest.raises(S3Error, match="standby"):
            expiry_run.run_now(photos())
        assert texts("photos").keys() == {"kept"}


def test_inherited_lifecycle_rule_needs_approval_beyond_delete_guard_limit(mirrored):
    put_delete_guard(photos(), {"count": 2, "percent": 0}, author="")
    for number in range(6):
        put(photos(), f"k{number}")
    write("lifecycle", EXPIRE)
    deliver(WEST)
    switch_to_west(mirrored)
    with mirrored.at(WEST):
        expire()
        expire()
        assert (len(texts("photos")), waiting()) == (4, ["lifecycle"])
        approvals.approve(held_changes.awaiting_approval()[0].id, author="olga")
        expire()
        assert (texts("photos"), waiting()) == ({}, [])


def test_standbys_pre_mirror_lifecycle_rule_is_held_after_failover(regions, bucket):
    add_rule(WEST)
    put(photos(), "kept")
    deliver(WEST)
    with regions.at(WEST):
        write("lifecycle", EXPIRE)
    start_mirror(regions)
    switch_to_west(regions)
    with regions.at(WEST):
        expire()
        deliver(EAST)
        assert waiting() == ["lifecycle"]
    assert (stored(), texts("photos").keys()) == ({}, {"kept"})


def delete_original_but_not_its_object():
    put(photos(), "old")
    deliver(WEST)
    object_writes.delete_object(bucket=photos(), key="old")
    ReplicationEventRecord.objects.all().delete()
    bucket_writes.delete_bucket(bucket=photos())
    deliver(WEST)


def test_copy_of_deleted_bucket_stays_until_its_removal_is_approved(mirrored):
    write("lifecycle", EXPIRE)
    delete_original_but_not_its_object()
    with mirrored.at(WEST):
        assert (waiting(), photos().writes_held_for) == (["deletion"], EAST)
        fail_over(EAST, main=WEST)
        expire()
        assert texts("photos").keys() == {"old"}
        fail_over(EAST, main=EAST)
        approvals.approve(held_changes.awaiting_approval()[0].id, author="olga")
        object_writes.delete_object(bucket=photos(), key="old")
        approvals.approve(held_changes.list_changes()[0].id, author="olga")
        assert (find_bucket("photos"), held_changes.list_changes()) == (None, [])


def test_recreated_mirrored_bucket_drops_old_settings_but_keeps_old_replicas(mirrored):
    write("quota", '{"quota_bytes": 200}')
    delete_original_but_not_its_object()
    with mirrored.at(WEST):
        approvals.approve(held_changes.awaiting_approval()[0].id, author="olga")
    bucket_writes.create_bucket(name="photos")
    write("lifecycle", EXPIRE)
    put(photos(), "new")
    deliver(WEST)
    expected = stored()
    with mirrored.at(WEST):
        assert (stored(), photos().writes_held_for) == (expected, EAST)
        assert held_changes.list_changes() == []
    switch_to_west(mirrored)
    with mirrored.at(WEST):
        expire()
        assert texts("photos").keys() == {"old"}
        put_setting("policy", POLICY)
        deliver(EAST)
    assert "policy" in stored()


@pytest.mark.parametrize("writes", ["main", "both"])
def test_each_write_is_notified_once_across_a_failover(regions, notified, finish, writes):
    put(photos(), "before the mirror")
    start_mirror(regions, writes=writes)
    put(photos(), "arrived")
    deliver(WEST)
    put(photos(), "lost from the log")
    ReplicationEventRecord.objects.all().delete()
    put(photos(), "late")
    switch_to_west(regions)
    deliver(WEST)
    finish(start_resync(WEST, author="").name)
    with regions.at(WEST):
        put(photos(), "after")
        recovery.run_scans()
        deliver(EAST)
        assert ObjectVersion.objects.count() == 5
    assert notified == [EAST] * 4 + [WEST]


def test_write_at_the_standby_is_notified_by_the_main_region(regions, notified):
    start_mirror(regions, writes="both")
    with regions.at(WEST):
        add_rule(EAST)
        put(photos(), "written at the standby")
        deliver(EAST)
    assert notified == [EAST]


def test_standby_write_in_transit_at_a_failover_is_notified_once(regions, notified):
    start_mirror(regions, writes="both")
    with regions.at(WEST):
        add_rule(EAST)
        put(photos(), "in transit")
    switch_to_west(regions)
    with regions.at(WEST):
        put(photos(), "after")
        deliver(EAST)
    assert notified == [WEST, EAST]


def test_weaker_setting_waits_at_a_node_that_lacks_the_stronger_one(mirrored):
    keep_history(7)
    deliver(WEST)
    keep_history(30)
    # Another node of the standby has received this change.
    ReplicationEventRecord.objects.all().delete()
    keep_history(14)
    keep_history(20)
    deliver(WEST)
    with mirrored.at(WEST):
        assert (history_days(), waiting()) == (7, ["history"])


def test_deleted_bucket_is_kept_and_brought_back_after_a_fail_over(regions):
    bucket_writes.create_bucket(name="photos")
    start_mirror(regions)
    with regions.at(WEST):
        undo_choice.choose(EAST, can_undo=True, author="")
    put(photos(), "a")
    deliver(WEST)
    object_writes.delete_object(bucket=photos(), key="a")
    bucket_writes.delete_bucket(bucket=photos())
    deliver(WEST)
    with regions.at(WEST):
        assert (find_bucket("photos"), waiting()) == (None, [])
        fail_over(EAST, main=WEST)
        approvals.reject(approvals.list_all()[0].id, author="")
        work_on_kept_deletes()
        assert texts("photos") == {"a": "x"}
