"""Offering, accepting, changing and ending a mirror."""

from django.contrib.auth import get_user_model

from replication.regions.core.shares import MIRROR_SHARES
from rs3gw.people import services as people
from rs3gw.s3.accounts import access_keys, users
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    mirror,
    pair,
    synchronize,
    work,
)
from tests.simulation.regions.sites import SECRET, key_of
from tests.simulation.regions.world import policy_document


def test_accepting_mirror_offer_replicates_buckets_and_accounts(regions):
    us, eu = regions
    with us.entered():
        users.create_user(user_id="carol")
        access_keys.create_access_key(
            owner="carol", access_key_id=key_of("carol"), secret_key=SECRET
        )
    for path in ("photos", "photos/a", "empty", "tmp-1"):
        us.put(path, "old" if "/" in path else "", account="carol")

    eu.api("PATCH", "s3-users/bob/", {"display_name": "of the standby"})

    offered = us.rest("POST", "mirrors", {"region": EU, "exclude": ["tmp-*"]})
    assert (offered.status_code, offered.json()["state"]) == (201, "offered")
    assert us.rules() == {}
    assert us.rest("POST", "mirrors", {"region": EU, "excludes": ["a"]}).status_code == 400
    assert us.rest("POST", f"mirrors/{EU}/accept").status_code == 400
    assert eu.rest("POST", f"mirrors/{US}/accept/").json()["state"] == "active"
    assert eu.rest("POST", f"mirrors/{US}/accept").status_code == 200
    work(us, eu)

    assert eu.get("photos/a", "carol") == "old"
    assert us.api("GET", "s3-users/bob/")["display_name"] != "of the standby"
    both = {"covered": ["empty", "photos"], "copied": ["empty", "photos"]}
    assert us.buckets_of(EU) == {**both, "left_out": ["tmp-1"]}
    assert eu.buckets_of(US) == both
    sharing = us.api("GET", f"regions/{EU}/shares")
    assert set(sharing["shares"]) == set(sharing["their_shares"]) == MIRROR_SHARES
    assert us.rest("PUT", f"regions/{EU}/shares", {"shares": []}).status_code == 400
    assert us.rest("PATCH", f"regions/{EU}", {"has_same_accounts": False}).status_code == 400


def test_invite_token_pairs_regions_and_starts_mirror_in_one_step(new_region):
    us, eu = new_region(US), new_region(EU)
    us.put("photos")
    invitation = us.api("POST", "mirrors/invite", {"writes": "both"})
    assert invitation["command"] == f"rs3gw mirror join {invitation['token']}"

    joined = eu.api("POST", "mirrors/join", {"token": invitation["token"]})
    work(us, eu)

    assert (joined["state"], joined["main_region"], joined["writes"]) == ("active", US, "both")
    assert us.buckets_of(EU)["copied"] == ["photos"]
    assert eu.rest("POST", "mirrors/join", {"token": invitation["token"]}).status_code == 400


def test_widening_a_mirror_needs_acceptance_but_narrowing_does_not(regions):
    us, eu = regions
    for name in ("app", "logs"):
        us.put(name)
    mirror(us, eu, include=["app"])

    wider = us.api("PATCH", f"mirrors/{EU}", {"include": []})
    work(us, eu)
    assert (wider["include"], wider["offer"]["include"]) == (["app"], [])
    assert list(us.rules()) == [f"app@{EU}"]
    assert eu.rest("PATCH", f"mirrors/{US}", {"writes": "both"}).status_code == 400
    assert eu.rest("POST", f"mirrors/{US}/accept", {"offer_id": "0"}).status_code == 409

    eu.api("POST", f"mirrors/{US}/accept", {"offer_id": wider["offer"]["offer_id"]})
    eu.api("POST", f"mirrors/{US}/leave-out", {"bucket": "app"})
    work(us, eu)
    assert list(us.rules()) == [f"logs@{EU}"]
    assert (eu.put("app/new"), eu.put("logs/new")) == (200, 503)


def test_declined_mirror_offer_cannot_be_accepted(regions):
    us, eu = regions
    us.api("POST", "mirrors/", {"region": EU})
    eu.api("POST", f"mirrors/{US}/decline")

    assert us.api("GET", f"mirrors/{EU}")["state"] == "declined"
    assert eu.rest("POST", f"mirrors/{US}/accept").status_code == 404
    assert eu.api("GET", "mirrors/")["results"] == []


def test_mirror_ended_during_partition_ends_in_both_regions(regions, network):
    us, eu = regions
    for path in ("photos", "photos/a", "logs"):
        us.put(path)
    us.api("POST", "rules/", {"name": "earlier", "bucket": "logs", "region": EU})
    for region in regions:
        other = EU if region is us else US
        region.api("PUT", f"regions/{other}/shares", {"shares": ["users"]})
    mirror(us, eu)

    network.is_cut = True
    eu.api("DELETE", f"mirrors/{US}")
    assert (eu.get("photos/a"), eu.put("photos/b")) == ("", 200)
    network.is_cut = False
    synchronize(us)
    work(us, eu)

    assert us.api("GET", "mirrors/")["results"] == []
    assert {name: rule["is_mirror"] for name, rule in us.rules().items()} == {"earlier": False}
    sharing = eu.api("GET", f"regions/{US}/shares")
    assert sharing["shares"] == sharing["their_shares"] == ["users"]


def test_invalid_mirror_offer_is_refused_with_reason(regions):
    us, eu = regions

    def refusal(**fields):
        response = us.rest("POST", "mirrors/", {"region": EU, **fields})
        assert response.status_code == 400
        return response.json()["message"]

    assert "not an rs3gw region that is paired" in refusal(region=AP)
    assert "not a pattern" in refusal(include=["A/b"])
    eu.api("PATCH", f"regions/{US}", {"has_same_accounts": False})
    assert "has_same_accounts" in refusal()
    assert us.api("GET", "mirrors/")["count"] == eu.api("GET", "mirrors/")["count"] == 0
    with us.entered():
        _, token = people.make_token(get_user_model().objects.create_user("staff", is_staff=True))
    assert us.rest("POST", "mirrors/", {"region": EU}, token).status_code == 403


def test_mirror_offer_is_dropped_when_origin_disables_shared_accounts(regions):
    us, eu = regions
    us.api("POST", "mirrors/", {"region": EU})
    us.api("PATCH", f"regions/{EU}", {"has_same_accounts": False})

    assert "has_same_accounts" in eu.rest("POST", f"mirrors/{US}/accept").json()["message"]
    assert us.api("GET", "mirrors/")["count"] == eu.api("GET", "mirrors/")["count"] == 0


def test_mirror_allows_two_standbys_but_refuses_chaining(regions, new_region):
    (us, eu), ap = regions, new_region(AP)
    pair(us, ap)
    pair(eu, ap)
    us.put("photos")
    mirror(us, eu, writes="both")
    assert "chain" in eu.rest("POST", "mirrors/", {"region": AP}).json()["message"]
    assert "chain" in ap.rest("POST", "mirrors/", {"region": US}).json()["message"]
    mirror(us, ap)

    eu.put("photos/a", "from eu")
    work(eu, us, ap)

    assert ap.get("photos/a") == "from eu"


def test_standby_of_lost_origin_can_mirror_its_buckets_to_a_third_region(
    regions, new_region, network
):
    (us, eu), ap = regions, new_region(AP)
    us.put("photos")
    us.put("photos", policy_document("photos", "Public"), {"policy": ""})
    us.put("photos/a", "from us")
    us.api("PUT", "buckets/photos/history/", {"days": 3})
    mirror(us, eu)
    del network.sites[US]
    eu.api("DELETE", f"mirrors/{US}")
    pair(eu, ap)

    mirror(eu, ap)
    eu.put("photos/b", "from eu")
    work(eu, ap)

    assert (ap.get("photos/a"), ap.get("photos/b")) == ("from us", "from eu")
    assert (ap.s3("", "GET", "/photos/a").status, ap.put("photos/c")) == (200, 503)
    assert ap.api("GET", "buckets/photos/history/")["days"] == 3
    assert ap.buckets_of(EU) == eu.buckets_of(AP) == {"covered": ["photos"], "copied": ["photos"]}
