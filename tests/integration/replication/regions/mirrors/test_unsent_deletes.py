"""A planned fail-over waits for the last changes of a deleted bucket, and for its deletion."""

import pytest

from replication.log.sending import operator_actions
from replication.models import Delivery
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    advance,
    fail_over,
    mirror,
    promote,
    repair,
    work,
)

RULE = f"photos@{EU}"


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    assert (us.put("photos"), us.put("photos/cat", "cat")) == (200, 200)
    mirror(us, eu)
    assert eu.get("photos/cat") == "cat"
    return us, eu


def delete_photos(region):
    assert (region.delete("photos/cat"), region.delete("photos")) == (204, 204)


def phase_at(region):
    return region.api("GET", "failover")["mirror"]["decision"]["phase"]


def test_failover_waits_for_the_deletes_of_a_deleted_bucket(mirrored):
    us, eu = mirrored
    assert promote(eu).status_code == 202
    advance(us, eu)
    work(us, eu)
    delete_photos(us)

    for _ in range(3):
        advance(us, eu)
        advance(eu, us)

    assert phase_at(eu) == "holding"
    assert f"{US} has 2 changes" in eu.api("GET", "failover")["loss"]
    work(us, eu)
    advance(us, eu)
    advance(eu, us)
    assert phase_at(eu) == "switched"
    assert eu.put("photos/dog") == 404


def test_deletes_count_after_another_account_has_taken_the_name(mirrored):
    us, eu = mirrored
    delete_photos(us)
    assert us.put("photos", account="bob") == 200

    assert f"{US} has 2 changes" in eu.api("GET", "failover")["loss"]
    work(us, eu)
    assert "nothing left" in eu.api("GET", "failover")["loss"]


def test_paused_rule_of_a_deleted_bucket_blocks_while_it_has_changes(mirrored):
    us, eu = mirrored
    us.api("POST", f"rules/{RULE}/pause")
    delete_photos(us)
    work(us, eu)

    assert f"Replication of photos to {EU} is paused" in promote(eu).text
    us.api("POST", f"rules/{RULE}/resume")
    work(us, eu)
    us.api("POST", f"rules/{RULE}/pause")
    assert fail_over(us, eu)["decision"]["phase"] == "done"
    assert eu.put("photos/dog") == 404


def test_paused_rule_of_a_former_owner_can_be_resumed_for_a_failover(mirrored):
    us, eu = mirrored
    us.api("POST", f"rules/{RULE}/pause")
    delete_photos(us)
    assert (us.put("photos", account="bob"), us.put("photos/dog", "dog", account="bob")) == (
        200,
        200,
    )
    work(us, eu)

    assert promote(eu).status_code == 400
    us.api("POST", f"rules/{RULE}/resume")
    repair(us, eu, rounds=2)
    assert fail_over(us, eu)["decision"]["phase"] == "done"
    assert [eu.get(f"photos/{key}", account="bob") for key in ("cat", "dog")] == [404, "dog"]


def test_parked_deletes_of_a_deleted_bucket_block_until_they_are_skipped(mirrored, monkeypatch):
    us, eu = mirrored
    delete_photos(us)
    with monkeypatch.context() as patch:
        patch.setattr("replication.regions.sending.region_sender.seal_for_region", None)
        work(us, eu)

    assert f"{EU} refuses changes of photos" in promote(eu).text
    with us.entered():
        operator_actions.skip_parked(Delivery.objects.all(), reason="the copy may stay")
    assert fail_over(us, eu)["decision"]["phase"] == "done"
