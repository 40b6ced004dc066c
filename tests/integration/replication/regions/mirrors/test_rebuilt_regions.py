"""A region that is built again under its name gets everything back, and harms nothing."""

import json
from dataclasses import replace
from itertools import count

import pytest
from django.db import connection

from replication.core.events import COPIED, EventKind, ReplicationEvent
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applier
from replication.regions.mirrors import mirror_rules, mirror_steps
from rs3gw.common import clock, hlc, identity
from rs3gw.people import services as people
from rs3gw.storage import selectors
from tests.integration.replication.regions.mirrors.contents import (
    BUCKETS,
    contents,
    create_buckets,
    write_objects,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    Region,
    findings,
    mirror,
    pair,
    repair,
    restore,
    synchronize,
    work,
)


@pytest.fixture
def rebuild(network, tmp_path):
    numbers = count()

    def rebuild(name):
        folder = tmp_path / f"rebuilt-{next(numbers)}"
        empty = Region(name, folder / "empty", connection.connection).set_up()
        network.sites[name] = empty.cloned(folder / "data")
        return network.sites[name]

    return rebuild


def join(survivor, other):
    token = survivor.api("POST", "mirrors/invite")["token"]
    return other.rest("POST", "mirrors/join", {"token": token})


def refill(survivor, other):
    joined = join(survivor, other)
    assert joined.status_code < 300, joined.content
    repair(other, survivor, rounds=3)


def force(region):
    region.api("POST", "failover/promote", {"region": region.region, "force": True})


@pytest.fixture
def survivor(regions, network):
    """The standby, after its main region with one object has been lost."""
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == us.put("tmp") == eu.put("own") == 200
    mirror(us, eu, exclude=["own"])
    del network.sites[US]
    return eu


def test_each_region_in_turn_is_rebuilt_and_gets_everything_back(regions, network, rebuild):
    us, eu = regions
    create_buckets(us)
    write_objects(us, "first")
    us.api("PUT", "buckets/versions/history/", {"days": 9})
    us.api("POST", "people/", {"username": "ops", "role": "admin", "password": "a long phrase 7"})
    mirror(us, eu)
    for lost in (US, EU):
        del network.sites[lost]
        (survivor,) = network.sites.values()
        force(survivor)
        write_objects(survivor, lost)
        assert survivor.put(f"after-{lost}") == 200
        wanted, rebuilt = contents(survivor), rebuild(lost)
        refill(survivor, rebuilt)
        assert contents(rebuilt) == wanted == contents(survivor)
        assert (rebuilt.put("plain/new"), survivor.put("plain/new")) == (503, 200)
        assert rebuilt.api("GET", "buckets/versions/history/")["days"] == 9
        assert "ops" in str(rebuilt.api("GET", "people/"))
        assert set(rebuilt.buckets_of(survivor.region)["copied"]) > set(BUCKETS)
        assert "catching up" not in findings(rebuilt) + findings(survivor)
        work(survivor)


def test_region_is_refilled_by_batches_that_have_each_change_twice(regions, rebuild, monkeypatch):
    """A lane that has gone back sends a change both as a retry and from its place in the log."""
    us, eu = regions
    create_buckets(us)
    write_objects(us, "first")
    mirror(us, eu)
    apply_batch, failures = applier.apply_batch, []

    def apply_each_change_twice(batch, sender, **options):
        results = apply_batch(replace(batch, events=(*batch.events,) * 2), sender, **options)
        failures.extend(result.reason for result in results if result.code == "parked")
        return results[: len(batch.events)]

    monkeypatch.setattr(applier, "apply_batch", apply_each_change_twice)
    refill(us, eu := rebuild(EU))
    write_objects(us, "second")
    work(us, eu)

    assert failures == []
    assert contents(eu) == contents(us)


def test_rebuilt_standby_gets_what_a_rule_outside_the_mirror_selects(regions, rebuild):
    us, eu = regions
    assert us.put("app") == us.put("app/logs/a", "a") == us.put("app/private/b", "b") == 200
    mirror(us, eu)
    rule = {"name": "logs", "bucket": "app", "region": EU, "filter": {"prefix": "logs/"}}
    us.api("POST", "rules/", {**rule, "leave_mirror": True})
    work(us, eu)

    eu = rebuild(EU)
    refill(us, eu)

    assert (eu.get("app/logs/a"), eu.get("app/private/b")) == ("a", 404)


@pytest.mark.parametrize("is_ended", [False, True])
def test_empty_region_cannot_become_the_origin_and_is_told_what_to_do(survivor, rebuild, is_ended):
    if is_ended:
        survivor.api("DELETE", f"mirrors/{US}")
    us = rebuild(US)
    refused = join(us, survivor)
    assert refused.status_code in (400, 409)
    assert "`rs3gw mirror invite` in eu-west-1" in refused.json()["message"]
    pair(us, survivor)
    assert "was rebuilt" in us.rest("POST", "mirrors/", {"region": EU}).json()["message"]

    refill(survivor, us)
    assert us.get("books/a") == survivor.get("books/a") == "old"
    assert (us.put("books/b"), survivor.put("books/b")) == (503, 200)
    # A mirror that was not ended keeps its terms.
    assert ("own" in us.buckets_of(EU)["covered"]) == is_ended


def test_buckets_made_before_the_join_stay_the_rebuilt_regions_own(survivor, rebuild):
    us = rebuild(US)
    assert us.put("books") == us.put("books/a", "other") == us.put("local") == 200
    refill(survivor, us)
    assert us.buckets_of(EU)["name_taken"] == ["books"]
    assert (us.get("books/a"), survivor.get("books/a")) == ("other", "old")
    assert (us.put("local/a"), us.put("tmp/a")) == (200, 503)


def test_token_of_a_standby_serves_only_its_lost_origin(survivor, new_region):
    ap = new_region(AP)
    assert "cannot form a chain" in join(survivor, ap).json()["message"]
    assert ap.api("GET", "regions/")["results"] == []


def test_joining_again_leaves_an_intact_mirror_and_its_main_region(regions):
    us, eu = regions
    assert us.put("books") == 200
    mirror(us, eu)
    assert us.put("books/a", "unsent") == 200
    refill(eu, us)
    assert eu.get("books/a") == "unsent"
    assert (us.put("books/b"), eu.put("books/b")) == (200, 503)


@pytest.fixture
def paired_again(regions, network):
    """The former main region has an unsent write, and is shown the offer of a new mirror."""
    us, eu = regions
    assert us.put("books") == us.put("bobs", account="bob") == 200
    create_buckets(us)
    mirror(us, eu)
    assert us.put("books/a", "unsent") == us.put("bobs/a", "his", account="bob") == 200
    write_objects(us, "unsent")
    del network.sites[US]
    force(eu)
    eu.api("DELETE", f"mirrors/{US}")
    network.sites[US] = us
    token = eu.api("POST", "mirrors/invite")["token"]
    with us.entered():
        mirror_steps.pair_for_offer(token, author="admin")
        mirror_rules.run_batch()
    return us, eu


def test_main_region_that_pairs_again_sends_its_writes_after_a_late_accept(paired_again):
    us, eu = paired_again
    us.api("POST", f"mirrors/{EU}/accept")
    repair(us, eu, rounds=3)
    assert (eu.get("books/a"), us.put("books/b")) == ("unsent", 503)
    assert (eu.get("bobs/a", account="bob"), eu.get("bobs/a")) == ("his", 403)
    assert contents(eu) == contents(us)


def test_declining_after_a_new_pairing_removes_the_rules_of_the_last_mirror(paired_again):
    us, eu = paired_again
    us.api("POST", f"mirrors/{EU}/decline")
    assert us.put("books/b") == 200
    work(us, eu)
    assert (us.api("GET", "rules/")["count"], eu.get("books/b")) == (0, 404)


def test_region_restored_from_before_the_mirror_is_refilled(regions, network):
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == us.put("books/gone") == 200
    backup = us.back_up()
    mirror(us, eu)
    assert (us.put("books/a", "new"), us.delete("books/gone")) == (200, 204)
    work(us, eu)
    us = restore(network, us, backup)
    refill(eu, us)
    assert [one.get(f"books/{key}") for one in (us, eu) for key in ("a", "gone")] == [
        "new",
        404,
    ] * 2
    assert us.put("books/b") == 503


def test_policy_that_denies_everybody_does_not_stop_the_refill(survivor, rebuild):
    force(survivor)
    assert survivor.put("books/b", "new") == 200
    deny = {"Effect": "Deny", "Principal": "*", "NotAction": "s3:GetObject"}
    policy = {"Version": "2012-10-17", "Statement": [{**deny, "Resource": "arn:aws:s3:::books/*"}]}
    assert survivor.put("books", json.dumps(policy), {"policy": ""}) == 204
    refill(survivor, us := rebuild(US))
    assert [us.get("books/a"), us.get("books/b")] == ["old", "new"]


def result_of_delete_in_own_name(region, sender, bucket="books", **fields):
    """Return how a region answers a delete that is said to be from one of its lost nodes."""
    with region.entered():
        usual = {"actor": 256, "hlc": hlc.pack(clock.now_ms()), "payload": {COPIED: True}}
        event = ReplicationEvent(
            kind=EventKind.DELETE_OBJECT,
            bucket=bucket,
            bucket_incarnation=str(selectors.get_bucket(bucket).incarnation),
            key="a",
            version_id="null",
            seq=10**6,
            origin_region=region.region,
            **(usual | fields),
        )
        batch = Batch(sender_node="n", sender_region=sender, cluster_id="", events=(event,))
        return applier.apply_batch(batch, applier.Sender(node_id="n", region=sender))[0].code


def test_region_accepts_only_the_changes_in_its_name_that_it_asked_for(survivor, rebuild):
    assert result_of_delete_in_own_name(survivor, US) == "parked"
    us = rebuild(US)
    assert us.put("local") == 200
    refill(survivor, us)
    with us.entered():
        running = identity.load().actor
    for unasked in ({"actor": running}, {"payload": {}}, {"bucket": "local"}):
        assert result_of_delete_in_own_name(us, EU, **unasked) == "parked"
    assert result_of_delete_in_own_name(us, AP) == "parked"
    assert result_of_delete_in_own_name(us, EU) == "applied"
    force(us)
    assert result_of_delete_in_own_name(us, EU, actor=512) == "parked"


def test_survivor_protects_its_copies_again_after_the_fail_back(regions, network, rebuild):
    us, eu = regions
    with us.entered():
        shared = people.make_person(username="ops", role="admin", password="x")
        _, shared_token = people.make_token(shared)
    mirror(us, eu)
    del network.sites[US]
    force(eu)
    assert eu.put("later") == 200
    eu.api("PUT", "buckets/later/history/", {"days": 9})
    refill(eu, us := rebuild(US))
    force(us)
    assert eu.rest("PUT", "buckets/later/history/", {"days": 1}, shared_token).status_code == 403
    assert eu.rest("PUT", "buckets/later/history/", {"days": 1}).status_code == 200


def test_restored_region_cannot_offer_a_mirror_to_the_region_that_replaced_it(regions, network):
    us, eu = regions
    assert us.put("books") == 200
    mirror(us, eu)
    backup = us.back_up()
    del network.sites[US]
    force(eu)
    eu.api("DELETE", f"mirrors/{US}")
    assert eu.put("books/a", "new") == 200
    us = restore(network, us, backup)
    assert "cannot be the main region" in join(us, eu).json()["message"]
    refill(eu, us)
    assert (us.get("books/a"), us.put("books/b")) == ("new", 503)


def test_backup_with_earlier_terms_is_reported_and_refilled_after_a_new_offer(regions, network):
    us, eu = regions
    mirror(us, eu, exclude=["books", "tmp"])
    backup = us.back_up()
    assert us.put("books") == us.put("books/a", "new") == 200
    mirror(us, eu, exclude=["tmp"])
    us = restore(network, us, backup)
    synchronize(us)
    assert "earlier terms" in findings(us)
    token = us.api("POST", "mirrors/invite", {"exclude": ["tmp"]})["token"]
    eu.api("POST", "mirrors/join", {"token": token})
    synchronize(us)
    repair(us, eu, rounds=3)
    assert us.get("books/a") == "new"
    assert "earlier terms" not in findings(us)


def test_deletes_of_a_lost_main_region_are_undone_after_it_was_rebuilt(regions, rebuild):
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == 200
    mirror(us, eu)
    assert us.delete("books/a") == us.delete("books") == 204
    work(us, eu)
    us = rebuild(US)
    force(eu)
    refill(eu, us)
    assert us.get("books/a") == eu.get("books/a") == 404
    [wave] = eu.api("GET", "held-deletes/")["results"]
    eu.api("POST", f"held-deletes/{wave['name']}/reject/")
    repair(eu, us, rounds=2)
    assert us.get("books/a") == eu.get("books/a") == "old"
