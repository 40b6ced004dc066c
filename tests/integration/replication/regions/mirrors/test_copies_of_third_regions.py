"""An origin gets no rights over a copy that a third region has sent to the standby itself."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from replication.log.errors import WriteRefused
from replication.log.sending import operator_actions
from replication.models import Lane
from replication.regions.core.mirror_agreement import StandbyTerms
from replication.regions.gate import third_region_copies
from replication.regions.mirrors import mirror_states, state_exchange
from rs3gw.people import services as people
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    mirror,
    pair,
    synchronize,
    work,
)


@pytest.fixture
def three(regions, new_region):
    """Three regions that are all paired."""
    (us, eu), ap = regions, new_region(AP)
    pair(us, ap)
    pair(eu, ap)
    assert us.put("photos") == 200
    return us, eu, ap


def send_by_rule(source, destination, bucket):
    source.put(bucket)
    assert source.put(f"{bucket}/a", "a") == 200
    rule = {"name": f"{bucket}-to-{destination.region}", "bucket": bucket}
    source.api("POST", "rules/", {**rule, "region": destination.region})
    work(source, destination)
    assert destination.get(f"{bucket}/a") == "a"


def announce_as_standby(origin, region, **terms):
    """Let the origin tell EU of a standby that it does not have."""
    with origin.entered():
        state = mirror_states.read(EU)
        announced = (*state.mirror.announced_standbys, StandbyTerms(region=region, **terms))
        claimed = replace(state, mirror=replace(state.mirror, announced_standbys=announced))
        mirror_states.save(EU, state, claimed, author="test")
        state_exchange.synchronize_all()


def assert_origin_has_no_rights(us, eu, bucket):
    eu.api("PUT", f"buckets/{bucket}/history/", {"days": 5})
    assert eu.put(f"{bucket}/local") == 200
    assert us.put(bucket) == us.put(f"{bucket}/a", "from the origin") == 200
    us.api("PUT", f"buckets/{bucket}/history/", {"days": 9})
    work(us, eu)
    assert eu.get(f"{bucket}/a") == "a"
    assert eu.api("GET", f"buckets/{bucket}/history/")["days"] == 5
    assert eu.buckets_of(US)["name_taken"] == us.buckets_of(EU)["name_taken"] == [bucket]


@pytest.mark.parametrize("is_announced_first", [False, True])
def test_announced_standby_gives_no_rights_over_its_own_copy(three, is_announced_first):
    us, eu, ap = three
    mirror(us, eu)
    if is_announced_first:
        announce_as_standby(us, AP)
    send_by_rule(ap, eu, "books")
    announce_as_standby(us, AP, since_ms=1)
    assert_origin_has_no_rights(us, eu, "books")

    assert ap.put("books/b", "b") == 200
    work(ap, eu)
    assert eu.get("books/b") == "b"


def test_copy_that_arrived_before_1901a5e7_is_not_claimed_later(three):
    us, eu, ap = three
    mirror(us, eu)
    with patch.object(third_region_copies, "record_arrival"):
        send_by_rule(ap, eu, "books")
    announce_as_standby(us, AP)
    assert_origin_has_no_rights(us, eu, "books")


def test_older_bucket_that_a_third_region_sends_later_is_not_inherited(three):
    us, eu, ap = three
    send_by_rule(ap, us, "maps")
    assert ap.put("books") == 200
    mirror(us, eu)
    send_by_rule(ap, eu, "books")
    assert (eu.get("maps/a"), eu.put("maps/b")) == ("a", 503)
    assert_origin_has_no_rights(us, eu, "books")


def test_offer_lists_the_copies_that_it_takes_in(three):
    us, eu, ap = three
    send_by_rule(ap, us, "maps")
    send_by_rule(ap, eu, "maps")
    send_by_rule(ap, eu, "books")
    us.api("POST", "mirrors/", {"region": EU})
    assert eu.buckets_of(US)["adopted"] == ["maps"]
    eu.api("POST", f"mirrors/{US}/accept")
    work(us, eu)
    assert ap.put("maps/b", "b") == 200
    work(ap, us, eu)
    assert (eu.put("maps/c"), eu.put("books/c")) == (503, 200)


def test_name_is_free_for_the_mirror_once_the_third_regions_copy_is_removed(three):
    us, eu, ap = three
    mirror(us, eu)
    mirror(us, ap, writes="both", exclude=["books"])
    synchronize(us)
    send_by_rule(ap, eu, "books")
    ap.api("DELETE", f"rules/books-to-{EU}/")
    for region in (ap, eu):
        assert region.delete("books/a") == region.delete("books") == 204
    mirror(us, ap, writes="both")
    synchronize(us)
    assert ap.put("books", account="bob") == ap.put("books/b", "b", account="bob") == 200
    work(ap, us, eu)
    assert (eu.get("books/b", "bob"), eu.put("books/c", account="bob")) == ("b", 503)


def test_standbys_bucket_that_arrives_before_the_standby_is_announced_is_mirrored(three):
    us, eu, ap = three
    mirror(us, eu)
    with patch.object(mirror_states, "announce_standbys"):
        mirror(us, ap, writes="both")
        send_by_rule(ap, eu, "books")
    synchronize(us)
    assert us.put("books/b", "b") == 200
    work(us, eu)
    assert (eu.get("books/b"), eu.put("books/c")) == ("b", 503)


def test_standby_that_takes_no_writes_yet_asks_the_third_region_to_retry(three, caplog):
    us, eu, ap = three
    mirror(us, eu)
    assert ap.put("books") == ap.put("books/a", "a") == 200
    ap.api("POST", "rules/", {"name": "books-to-eu", "bucket": "books", "region": EU})
    with patch.object(third_region_copies, "write_register", side_effect=WriteRefused("Not yet.")):
        work(ap)
    assert eu.get("books/a") == 404 and "answered 429" in caplog.text
    with ap.entered():
        operator_actions.retry_lane(Lane.objects.get(destination=EU))
    work(ap, eu)
    assert eu.get("books/a") == "a"


def test_shared_login_cannot_weaken_a_third_regions_copy(three):
    us, eu, ap = three
    with us.entered():
        _, token = people.make_token(people.make_person(username="eve", role="admin", password="x"))
    mirror(us, eu)
    send_by_rule(ap, eu, "books")
    eu.api("PUT", "buckets/books/history/", {"days": 5})
    assert eu.rest("PUT", "buckets/books/history/", {"days": 0}, token=token).status_code == 403
    assert eu.rest("PUT", "buckets/books/history/", {"days": 0}).status_code == 200


def test_paired_standbys_share_new_buckets_through_a_failover_and_back(three):
    us, eu, ap = three
    mirror(us, eu)
    mirror(us, ap)
    synchronize(us)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    # This one reaches the other standby by a rule before the origin passes it on.
    send_by_rule(eu, ap, "direct")
    assert eu.put("later", account="bob") == eu.put("later/a", "a", account="bob") == 200
    eu.api("PUT", "buckets/direct/history/", {"days": 3})
    work(eu, us, ap)
    assert ap.buckets_of(US)["copied"] == ["direct", "later", "photos"]
    assert ap.api("GET", "buckets/direct/history/")["days"] == 3
    assert (ap.put("direct/b"), ap.get("later/a", "bob"), ap.get("later/a")) == (503, "a", 403)

    us.api("POST", "failover/promote", {"region": US, "force": True, "other_region": EU})
    assert us.put("direct/b", "b") == us.put("later/b", "b", account="bob") == 200
    work(us, eu, ap)
    assert [(one.get("direct/b"), one.get("later/b", "bob")) for one in (eu, ap)] == [
        ("b", "b")
    ] * 2
