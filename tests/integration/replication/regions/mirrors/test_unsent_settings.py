"""A planned fail-over counts the changes of users and keys, and never passes over them."""

import pytest

from replication import tasks
from replication.log.sending import operator_actions
from replication.models import Delivery
from rs3gw.s3.accounts import access_keys
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    advance,
    fail_over,
    mirror,
    promote,
    work,
)
from tests.simulation.regions.sites import SECRET

KEY = "LATEKEY"


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    assert us.put("photos") == 200
    mirror(us, eu)
    return us, eu


def create_key(region):
    with region.entered():
        access_keys.create_access_key(owner="alice", access_key_id=KEY, secret_key=SECRET)


def create_unsendable_key(region, settings):
    """Seal a key with a secret that the node then lacks; return that secret."""
    current, settings.RS3GW_CLUSTER_SECRET = settings.RS3GW_CLUSTER_SECRET, "lost" * 10
    create_key(region)
    settings.RS3GW_CLUSTER_SECRET = current
    region.work()
    return "lost" * 10


def decision_at(region):
    return region.api("GET", "failover")["mirror"]["decision"]


def test_failover_waits_for_a_key_that_is_not_sent_yet(mirrored):
    us, eu = mirrored
    assert promote(eu).status_code == 202
    advance(us, eu)
    work(us, eu)
    create_key(us)

    for _ in range(3):
        advance(us, eu)
        advance(eu, us)

    assert decision_at(eu)["phase"] == "holding"
    assert f"{US} has 1 change of users, keys or settings left" in eu.api("GET", "failover")["loss"]
    work(us, eu)
    advance(us, eu)
    advance(eu, us)
    assert eu.s3(KEY, "PUT", "/photos/new").status == 200


@pytest.mark.parametrize("state", ["retry", "parked"])
def test_failover_is_refused_until_a_failed_key_has_arrived(mirrored, settings, state):
    us, eu = mirrored
    former_secret = create_unsendable_key(us, settings)
    with us.entered():
        assert Delivery.objects.filter(cause="sealed").update(state=state) == 1

    refusal = promote(eu)

    assert refusal.status_code == 400
    assert f"cannot be sent to {EU}, such as access_key/{KEY}" in refusal.text
    assert "RS3GW_SECRET_KEY_FALLBACKS" in refusal.text
    assert "nothing left" not in eu.api("GET", "failover")["loss"]
    settings.SECRET_KEY_FALLBACKS = [former_secret]
    with us.entered():
        tasks.hand_over_keys()
    work(us, eu)
    assert fail_over(us, eu)["decision"]["phase"] == "done"
    assert eu.s3(KEY, "PUT", "/photos/new").status == 200


def test_key_that_fails_during_a_failover_cancels_it(mirrored, settings):
    us, eu = mirrored
    assert promote(eu).status_code == 202
    create_unsendable_key(us, settings)

    advance(us, eu)

    assert decision_at(eu)["phase"] == "cancelled"
    assert KEY in decision_at(eu)["note"]
    assert us.put("photos/new") == 200


def test_skipped_change_no_longer_blocks_a_failover(mirrored, settings):
    us, eu = mirrored
    create_unsendable_key(us, settings)
    with us.entered():
        Delivery.objects.filter(cause="sealed").update(state="parked")
        operator_actions.skip_parked(Delivery.objects.all(), reason="nobody uses it")

    assert fail_over(us, eu)["decision"]["phase"] == "done"


def test_failover_of_single_buckets_is_refused_too(regions, settings):
    us, eu = regions
    for here, there in ((us, eu), (eu, us)):
        here.api("PUT", f"regions/{there.region}/shares", {"shares": ["failover", "users"]})
    assert us.put("photos") == 200
    us.api("POST", "rules/", {"name": "copy", "bucket": "photos", "region": EU})
    work(us, eu)
    create_unsendable_key(us, settings)

    assert f"such as access_key/{KEY}" in promote(eu).text
