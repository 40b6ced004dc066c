"""No change of another region removes a locked version or weakens a lock that was set here."""

from dataclasses import replace

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.core.rules import OnDeselect
from replication.jobs import controls
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.writes import bucket_writes, object_writes
from replication.models import CopyJob, DeleteHold, Refusal, ReplicationRegion
from replication.regions.copying import job_sender
from replication.regions.delete_guard import held_deletes
from replication.regions.rules import rule_writes
from rs3gw.storage.core.attribute_merging import LEGAL_HOLD, RETENTION, TAGGING, retention_value
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.selectors import find_entry, get_bucket
from tests.integration.replication.lock_settings import DEFAULT, LOCK, configure
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

LATER, LATEST, PAST = (f"{year}-01-01T00:00:00.000Z" for year in (2200, 2300, 2000))
KEPT = {"a": "evidence"}


def change(bucket, name, value):
    object_writes.set_attribute(
        bucket=get_bucket(bucket), key="a", version_id=None, name=name, value=value
    )


def hold(bucket, status="ON"):
    change(bucket, LEGAL_HOLD, lambda _: {"hold": status})


def retain(bucket, mode="COMPLIANCE", until=LATER):
    change(bucket, RETENTION, lambda entry: retention_value(mode, until, entry.headers.lock))


def lock_in(bucket):
    return find_entry(get_bucket(bucket), "a").headers.lock


def delete(version):
    object_writes.delete_object(bucket=get_bucket("photos"), key="a", version_id=version.version_id)


def save_rule(region, **options):
    rule_writes.save_rule(
        name="dr", bucket="photos", region=region, destination_bucket="vault", **options
    )


@pytest.fixture
def vault(regions, west):
    """A rule from `photos` to `vault`, which was there before; both can lock objects."""
    with regions.at(WEST):
        bucket_writes.create_bucket(name="vault")
        configure("vault")
    bucket_writes.create_bucket(name="photos")
    configure("photos")
    save_rule(west)


@pytest.fixture
def version(vault):
    """An object without a lock that has arrived in the vault."""
    entry = put(get_bucket("photos"), "a", "evidence")
    deliver(WEST)
    return entry


@pytest.mark.parametrize(
    ("lock", "code"),
    [(retain, "parked"), (hold, "retry"), (lambda name: retain(name, "GOVERNANCE"), "retry")],
    ids=["compliance", "legal hold", "governance"],
)
def test_locked_copy_survives_source_delete_and_refusal_is_recorded(regions, version, lock, code):
    with regions.at(WEST):
        lock("vault")
    delete(version)
    assert deliver(WEST) == [code]
    with regions.at(WEST):
        assert texts("vault") == KEPT
        assert Refusal.objects.get(cause="locked").key == "a"


def test_copy_whose_retention_has_ended_is_deleted(regions, version):
    with regions.at(WEST):
        retain("vault", until=PAST)
    delete(version)
    assert deliver(WEST) == ["applied"]


def test_delete_that_bypasses_the_sources_governance_retention_deletes_the_copy(regions, version):
    retain("photos", "GOVERNANCE")
    deliver(WEST)
    delete(version)
    assert deliver(WEST) == ["applied"]


@pytest.mark.parametrize("mode", ["COMPLIANCE", "GOVERNANCE"])
def test_narrowed_rule_does_not_remove_a_locked_copy(
    regions, west, version, finish, monkeypatch, mode
):
    monkeypatch.setattr(job_sender, "RETRY_SECONDS", 0)
    retain("photos", mode)
    deliver(WEST)
    save_rule(west, filter=ReplicationFilter.prefix("z/"), left=OnDeselect.REMOVE)
    job = finish(CopyJob.objects.get(kind="leave").name)
    assert f"{mode.lower()} retention" in job.last_error
    with regions.at(WEST):
        assert texts("vault") == KEPT


def test_locked_version_cannot_be_replaced_with_different_content(regions, version):
    other = put(get_bucket("photos"), "a", "forged")
    forged = replace(other, version_id=version.version_id)
    event = entry_conversion.event_from_entry(forged, get_bucket("photos"), origin_region=EAST)
    with regions.at(WEST):
        retain("vault")
        there = replace(
            event, bucket="vault", bucket_incarnation=str(get_bucket("vault").incarnation)
        )
        batch = Batch(
            sender_node="n",
            sender_region=EAST,
            cluster_id="c",
            events=(there,),
            inline_bodies={other.sha256: b"forged"},
        )
        assert apply_batch(batch, Sender(node_id="n", region=EAST))[0].code == "parked"
        assert texts("vault") == KEPT


def test_source_can_lift_its_legal_hold_and_delete_in_one_batch(regions, version):
    hold("photos")
    deliver(WEST)
    hold("photos", "OFF")
    delete(version)
    assert deliver(WEST) == ["applied", "applied"]
    with regions.at(WEST):
        assert texts("vault") == {}


def test_source_cannot_lift_receivers_legal_hold(regions, version):
    with regions.at(WEST):
        hold("vault")
    hold("photos")
    hold("photos", "OFF")
    assert deliver(WEST) == ["applied", "parked"]
    with regions.at(WEST):
        assert lock_in("vault")["hold"] == "ON"


def test_source_can_extend_but_not_end_receivers_retention(regions, version):
    with regions.at(WEST):
        retain("vault", "GOVERNANCE")
    retain("photos", "GOVERNANCE", LATEST)
    retain("photos", "", "")
    assert deliver(WEST) == ["applied", "parked"]
    with regions.at(WEST):
        assert lock_in("vault")["until"] == LATEST


def test_destination_keeps_default_retention_and_applies_it_to_replicas(regions, vault):
    with regions.at(WEST):
        configure("vault", DEFAULT)
    configure("photos")
    put(get_bucket("photos"), "a", "evidence")
    retain("photos", "", "")
    assert deliver(WEST)[-2:] == ["applied", "parked"]
    with regions.at(WEST):
        assert lock_in("vault")["mode"] == "GOVERNANCE"


def test_destination_inherits_object_lock_but_not_default_retention(regions, west):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="vault")
    bucket_writes.create_bucket(name="photos")
    configure("photos", DEFAULT)
    save_rule(west)
    deliver(WEST)
    with regions.at(WEST):
        assert bucket_writes.get_bucket_setting(get_bucket("vault"), "object_lock") == LOCK.format(
            ""
        )


def test_arriving_retention_wins_over_the_default(regions, vault):
    with regions.at(WEST):
        configure("vault", DEFAULT)
    lock = {"mode": "COMPLIANCE", "until": LATER}
    body, headers = blobs.stage([b"x"]), ObjectHeaders(lock=lock)
    object_writes.put_object(bucket=get_bucket("photos"), key="a", body=body, headers=headers)
    deliver(WEST)
    with regions.at(WEST):
        assert lock_in("vault") == lock


def test_history_retention_keeps_version_replicated_in_batch_with_its_delete(regions, vault):
    with regions.at(WEST):
        bucket_writes.put_bucket_setting(
            bucket=get_bucket("vault"), name="history", value='{"days": 30}'
        )
    delete(put(get_bucket("photos"), "a", "evidence"))
    assert deliver(WEST)[-2:] == ["applied", "superseded"]
    with regions.at(WEST):
        assert texts("vault") == KEPT


def test_resent_version_keeps_its_assigned_retention(regions, west, vault):
    with regions.at(WEST):
        configure("vault", DEFAULT)
    save_rule(
        west, filter=ReplicationFilter(none_of=(ReplicationFilter(required_tags=(("a", "b"),)),))
    )
    put(get_bucket("photos"), "a", "evidence")
    deliver(WEST)
    with regions.at(WEST):
        given = lock_in("vault")
        configure("vault")
    change("photos", TAGGING, lambda _: {"seen": "yes"})
    deliver(WEST)
    with regions.at(WEST):
        assert find_entry(get_bucket("vault"), "a").headers.tags == {"seen": "yes"}
        assert lock_in("vault") == given


def test_rejecting_held_deletes_restores_locked_objects_at_source(regions, west, settings, finish):
    settings.RS3GW_DELETE_GUARD_COUNT, settings.RS3GW_DELETE_GUARD_PERCENT = 1, 0
    bucket_writes.create_bucket(name="photos")
    configure("photos")
    for key in "ab":
        put(get_bucket("photos"), key, "evidence")
    retain("photos", "GOVERNANCE")
    rule_writes.save_rule(name="dr", bucket="photos", region=west)
    deliver(WEST)
    for key in "ab":
        object_writes.delete_object(bucket=get_bucket("photos"), key=key)
    deliver(WEST)
    with regions.at(WEST):
        rule_writes.save_rule(name="back", bucket="photos", region=ReplicationRegion.objects.get())
        held_deletes.reject_deletes(DeleteHold.objects.get(), author="olga")
        retain("photos", "", "")
        assert deliver(EAST)[-3:] == ["applied", "applied", "parked"]
    assert texts("photos") == {"a": "evidence", "b": "evidence"}
    assert lock_in("photos")["until"] == LATER


def test_legal_hold_at_destination_fails_verify_but_not_failover_resync(regions, version, finish):
    with regions.at(WEST):
        hold("vault")
    hold("photos", "OFF")
    deliver(WEST)
    for kind, options, left in (("verify", {}, 1), ("resync", {"failover": 1}, 0)):
        order = JobSpec(kind=kind, region=WEST, bucket="photos", options=options)
        job = finish(controls.start(order, "asked for").name)
        assert job.left == left
        assert "may not end or shorten its legal hold" in job.last_error


def test_copy_applies_default_retention_only_if_set_locally(regions, west):
    bucket_writes.create_bucket(name="photos")
    configure("photos")
    put(get_bucket("photos"), "a")
    configure("photos", DEFAULT)
    save_rule(west)
    deliver(WEST)
    put(get_bucket("photos"), "a")
    deliver(WEST)
    with regions.at(WEST):
        assert lock_in("vault") == {}
        configure("vault", DEFAULT)
    put(get_bucket("photos"), "a")
    deliver(WEST)
    with regions.at(WEST):
        assert lock_in("vault")["mode"] == "GOVERNANCE"
