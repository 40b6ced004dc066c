"""A mirror repairs itself after a restore, and after changes that the log has not delivered."""

import io
from dataclasses import replace
from unittest.mock import patch

import pytest

from replication.log.core.batch_encoding import ItemResult
from replication.log.writes import bucket_writes
from replication.regions.agreed import mirror_notices, mirror_terms, region_identity
from replication.regions.agreed.mirror_notices import Kind
from replication.regions.failover import bucket_inventory
from replication.regions.gate.batches import Gate
from replication.regions.mirrors import lasting_differences, state_exchange, tasks
from rs3gw.backup import services as backups
from rs3gw.common import commit_detection
from rs3gw.common.background_tasks.next_run import IDLE
from rs3gw.storage.models import Bucket
from tests.helpers.mirrors import fail_over
from tests.integration.alerts.due_alerts import due_alerts
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    findings,
    mirror,
    repair,
    restore,
    synchronize,
    work,
)
from tests.simulation.regions.sites import BACKUP_KEY, key_of


@pytest.fixture
def mirrored(regions, monkeypatch):
    us, eu = regions
    # Switching between the regions of a test resets the state of the process.
    monkeypatch.setattr(lasting_differences, "_last", {})
    monkeypatch.setattr(lasting_differences, "INTERVAL_SECONDS", 0)
    assert us.put("photos") == us.put("logs") == us.put("photos/old", "old") == 200
    mirror(us, eu)
    return us, eu


def lose_log(region):
    """Let a region's waiting changes count as delivered, without any effect."""

    def drop(_, event):
        return ItemResult(actor=event.actor, seq=event.seq, code="superseded")

    with patch.object(Gate, "admit", drop):
        work(region)


def held(region):
    return [(one["bucket"], one["kind"]) for one in region.api("GET", "held-changes/")["results"]]


def test_restored_standby_catches_up_without_a_command(mirrored, network):
    us, eu = mirrored
    backup = eu.back_up()
    assert (us.put("photos/new", "new"), us.put("fresh"), us.put("fresh/a", "a")) == (200,) * 3
    assert us.delete("photos/old") == us.delete("logs") == 204
    us.api("PUT", "buckets/fresh/history/", {"days": 9})
    us.api("DELETE", f"access-keys/{key_of('bob')}/")
    work(us, eu)

    eu = restore(network, eu, backup)
    assert "eu-west-1 was restored" in findings(eu)
    with eu.entered():
        tasks.repair_mirrors()
    assert "eu-west-1 was restored" in findings(us)
    assert "copied" not in {*us.buckets_of(EU), *eu.buckets_of(US)}

    repair(us, eu, rounds=2)
    assert [eu.get(path) for path in ("photos/old", "photos/new", "fresh/a")] == [404, "new", "a"]
    assert eu.get("photos/new", "bob") == eu.get("absent/key", "bob") == 403
    assert eu.api("GET", "buckets/fresh/history/")["days"] == 9
    assert held(eu) == [("logs", "deletion")]
    assert eu.buckets_of(US)["copied"] == ["fresh", "photos"]
    assert "restored" not in findings(us) + findings(eu)


@pytest.mark.parametrize("has_bodies", [True, False])
def test_restored_main_region_deletes_nothing_at_the_standby(
    mirrored, network, settings, has_bodies
):
    us, eu = mirrored
    with us.entered():
        backups.create(backup := io.BytesIO(), BACKUP_KEY, has_bodies=has_bodies)
    assert (us.put("photos/new", "new"), us.put("fresh"), us.put("fresh/a", "a")) == (200,) * 3
    us.api("DELETE", f"access-keys/{key_of('bob')}/")
    work(us, eu)

    us = restore(network, us, backup.getvalue())
    assert us.put("photos/after", "after") == 200
    repair(us, eu, rounds=2)
    settings.RS3GW_COMPARE_MARGIN_SECONDS = 0
    us.api("POST", "jobs/", {"kind": "resync", "region": EU})
    work(us, eu)
    assert [eu.get(f"photos/{key}") for key in ("old", "new", "after")] == ["old", "new", "after"]
    assert (us.get("absent/key", "bob"), held(eu)) == (403, [])
    assert [us.get(path) for path in ("photos/old", "photos/new", "fresh/a")] == ["old", "new", "a"]


def test_lost_changes_that_807d75d1_only_counted_come_back(mirrored, network, monkeypatch):
    us, eu = mirrored
    backup = us.back_up()
    assert us.delete("photos/old") == 204
    work(us, eu)
    us = restore(network, us, backup)
    with monkeypatch.context() as patch:
        # As that release did while a member was older.
        patch.setattr(region_identity, "remember", lambda *_: None)
        repair(us, eu, rounds=2)
    for node, other, kind in ((us, EU, Kind.BEHIND_HERE), (eu, US, Kind.BEHIND_THERE)):
        with node.entered():
            terms = mirror_terms.active_mirror_with(other)
            mirror_notices.save(terms, kind, replace(mirror_notices.read(terms, kind), count=1))
    assert (us.get("photos/old"), eu.get("photos/old")) == ("old", 404)
    assert all("lost the last change of 1 object" in findings(one) for one in (us, eu))
    with us.entered():
        assert "Rs3gwWritesLost" in due_alerts()
    repair(us, eu, rounds=3)
    assert us.get("photos/old") == 404
    assert "has lost" not in findings(us) + findings(eu)


def test_catch_up_waits_for_a_paused_rule(mirrored, network):
    us, eu = mirrored
    backup = eu.back_up()
    assert us.put("photos/new", "new") == 200
    work(us, eu)
    us.api("POST", f"rules/photos@{EU}/pause/")
    eu = restore(network, eu, backup)
    repair(eu, us, rounds=2)
    assert "eu-west-1 was restored" in findings(eu)
    us.api("POST", f"rules/photos@{EU}/resume/")
    repair(us, eu, rounds=2)
    assert eu.get("photos/new") == "new"
    assert "restored" not in findings(us) + findings(eu)


def test_standby_restored_from_before_the_mirror_is_critical(regions, network, monkeypatch):
    us, eu = regions
    backup = eu.back_up()
    mirror(us, eu)
    restore(network, eu, backup)
    monkeypatch.setattr(state_exchange, "KNOWN_AFTER_MS", 0)
    synchronize(us)
    assert "eu-west-1 does not know its mirror" in findings(us)
    with us.entered():
        assert "Rs3gwMirrorForgotten" in due_alerts()


def test_missed_key_deletion_is_sent_again_and_comparisons_then_stop(mirrored, network):
    us, eu = mirrored
    us.api("DELETE", f"access-keys/{key_of('bob')}/")
    lose_log(us)
    for _ in range(3):
        with us.entered():
            tasks.repair_mirrors()
        work(us, eu)
    assert eu.get("absent/key", "bob") == 403
    requests = network.requests
    with us.entered():
        assert tasks.repair_mirrors() == IDLE
    assert network.requests == requests


def test_difference_that_sending_does_not_repair_is_shown(mirrored):
    us, eu = mirrored
    us.api("DELETE", f"access-keys/{key_of('bob')}/")
    for _ in range(3):
        lose_log(us)
        with us.entered():
            tasks.repair_mirrors()
    assert "differ from those in eu-west-1" in findings(us)
    us.api("POST", f"mirrors/{EU}/send-again")
    work(us, eu)
    repair(us)
    assert "differ" not in findings(us)


@pytest.mark.parametrize("is_cleaned_up", [False, True])
def test_bucket_deletion_is_held_even_if_the_log_has_lost_it(mirrored, is_cleaned_up):
    us, eu = mirrored
    assert us.delete("logs") == 204
    lose_log(us)
    if is_cleaned_up:
        with us.entered():
            Bucket.objects.filter(name="logs").delete()
    repair(us, eu)
    assert held(eu) == [("logs", "deletion")]
    assert us.put("logs") == us.put("logs/again", "again") == 200
    repair(us, eu)
    assert held(eu) == held(us) == []


def test_object_deleted_in_an_uncovered_copy_is_copied_again(mirrored):
    us, eu = mirrored
    us.api("PATCH", f"mirrors/{EU}", {"exclude": ["photos", "logs"]})
    assert eu.delete("photos/old") == us.delete("logs") == 204
    mirror(us, eu)
    repair(eu, us, rounds=3)
    assert (eu.get("photos/old"), us.get("photos/old")) == ("old", "old")
    assert held(eu) == [("logs", "deletion")]
    assert eu.buckets_of(US)["copied"] == ["photos"]


def test_setting_changed_at_the_standby_is_sent_once_it_is_main(mirrored):
    us, eu = mirrored
    eu.api("PUT", "buckets/photos/history/", {"days": 5})
    work(eu, us)
    for region, other in ((us, EU), (eu, US)):
        with region.entered():
            fail_over(other, main=EU)
    lose_log(eu)
    repair(eu, us)
    assert us.api("GET", "buckets/photos/history/")["days"] == 5


def test_outdated_inventory_of_many_buckets_is_not_reused_on_a_quiet_node(mirrored, monkeypatch):
    us, _ = mirrored
    monkeypatch.setattr(bucket_inventory, "MANY_BUCKETS", 0)
    monkeypatch.setattr(bucket_inventory, "REUSE_PER_READING", 10**9)
    monkeypatch.setattr(bucket_inventory, "REUSE_SECONDS_MAX", 3600)
    monkeypatch.setattr(commit_detection, "quiet_marker", lambda: None)
    with us.entered():
        bucket_inventory.get_inventory(EU, is_fresh=True)
        bucket_writes.create_bucket(name="fresh")
        assert "fresh" not in bucket_inventory.get_inventory(EU).mirrored
        monkeypatch.setattr(commit_detection, "quiet_marker", object)
        assert "fresh" in bucket_inventory.get_inventory(EU).mirrored


def test_repair_keeps_the_lost_changes_of_both_sites(mirrored):
    us, eu = mirrored
    key, user = f"access-keys/{key_of('bob')}/", "s3-users/bob/"
    us.api("DELETE", key)
    us.api("PATCH", user, {"is_enabled": False})
    eu.api("PATCH", key, {"ends_at": "2100-01-01T00:00Z"})
    eu.api("PATCH", user, {"display_name": "Robert"})
    lose_log(us)
    lose_log(eu)

    repair(us, eu, rounds=3)

    for site in mirrored:
        bob = site.api("GET", user)
        assert (bob["is_enabled"], bob["display_name"]) == (False, "Robert")
        keys = site.api("GET", "access-keys/")["results"]
        assert key_of("bob") not in [one["access_key_id"] for one in keys]


def test_only_the_main_region_has_a_standby_that_sends_it_nothing(mirrored):
    us, eu = mirrored
    with us.entered():
        assert mirror_terms.is_own_standby(EU) and not mirror_terms.is_own_standby("third")
    with eu.entered():
        assert not mirror_terms.is_own_standby(US)
