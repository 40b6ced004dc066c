"""What happened while a mirror was ended, or left a bucket out, does no harm once it resumes."""

from unittest.mock import patch

import pytest
from django.conf import settings
from django.contrib.auth.models import User

from replication.regions.failover import main_sites
from replication.regions.mirrors import mirror_rules
from rs3gw.people import services as people
from rs3gw.shared_people.people_registers import publish_changes
from tests.helpers.mirrors import fail_over
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    findings,
    mirror,
    repair,
    work,
)
from tests.simulation.regions.sites import key_of


def make_standby_main(us, eu):
    for region, other in ((us, EU), (eu, US)):
        with region.entered():
            fail_over(other, main=EU)
    work(us, eu)


def has_vera(region):
    with region.entered():
        return User.objects.filter(username="vera").exists()


def remove_vera(region):
    with region.entered(), patch.object(settings, "RS3GW_CLUSTER_ENABLED", new=True):
        User.objects.get(username="vera").delete()
        publish_changes()


def test_new_mirror_neither_revives_keys_nor_removes_people_at_the_origin(regions):
    us, eu = regions
    with us.entered():
        people.make_person(username="vera", role="viewer", password="first")
    mirror(us, eu)
    us.api("DELETE", f"mirrors/{EU}")
    us.api("DELETE", f"access-keys/{key_of('bob')}/")
    eu.api("DELETE", f"access-keys/{key_of('alice')}/")
    remove_vera(eu)

    mirror(us, eu)
    assert [one.get("absent/key", "bob") for one in regions] == [403, 403]
    assert [one.get("absent/key", "alice") for one in regions] == [404, 404]
    assert (has_vera(us), has_vera(eu)) == (True, True)
    assert us.api("GET", f"mirrors/{EU}/differences")["different"] == 0

    remove_vera(eu)
    work(eu, us)
    assert not has_vera(us)


def test_deletes_in_copies_that_were_left_out_do_not_reach_the_originals(regions):
    us, eu = regions
    for bucket in ("emptied", "removed"):
        assert (us.put(bucket), us.put(f"{bucket}/old", "old")) == (200, 200)
    mirror(us, eu)
    us.api("PATCH", f"mirrors/{EU}", {"exclude": ["*ed"]})
    assert {eu.delete(path) for path in ("emptied/old", "removed/old", "removed")} == {204}

    mirror(us, eu)
    make_standby_main(us, eu)
    assert eu.put("emptied/new", "new") == 200
    work(eu, us)
    assert [us.get(f"{bucket}/old") for bucket in ("emptied", "removed")] == ["old", "old"]
    assert us.get("emptied/new") == "new"
    assert us.api("GET", "held-changes/")["results"] == []


@pytest.mark.parametrize("is_ended", [True, False])
def test_copy_with_own_bytes_returns_to_a_mirror_only_without_them(regions, is_ended):
    us, eu = regions
    assert us.put("logs") == us.put("logs/a", "original") == 200
    mirror(us, eu)
    if is_ended:
        us.api("POST", f"mirrors/{EU}/end")
    else:
        us.api("PATCH", f"mirrors/{EU}", {"exclude": ["logs"]})
    work(us, eu)
    assert eu.put("logs/a", "stray") == 200

    us.api("POST", "mirrors/", {"region": EU})
    refused = eu.rest("POST", f"mirrors/{US}/accept")
    assert (refused.status_code, "logs/a" in refused.text, eu.get("logs/a")) == (400, True, "stray")
    assert eu.delete("logs/a") == 204
    eu.api("POST", f"mirrors/{US}/accept")
    repair(eu, us, rounds=3)
    assert us.get("logs/a") == eu.get("logs/a") == "original"


def test_bucket_written_at_the_standby_that_took_over_returns_with_its_writes(regions):
    us, eu = regions
    assert us.put("logs") == us.put("logs/a", "original") == 200
    mirror(us, eu)
    make_standby_main(us, eu)
    eu.api("POST", f"mirrors/{US}/leave-out", {"bucket": "logs"})
    work(us, eu)
    assert eu.put("logs/a", "newer") == 200

    us.api("PATCH", f"mirrors/{EU}", {"exclude": []})
    eu.api("POST", f"mirrors/{US}/accept")
    repair(eu, us, rounds=3)
    assert us.get("logs/a") == eu.get("logs/a") == "newer"


def test_copy_removed_at_the_standby_is_not_reported_as_a_deleted_original(regions):
    us, eu = regions
    assert us.put("photos") == 200
    mirror(us, eu)
    eu.api("DELETE", "buckets/photos/")
    assert us.put("photos/new", "new") == 200
    work(us, eu)
    make_standby_main(us, eu)
    assert us.api("GET", "held-changes/")["results"] == []


def test_bucket_created_again_after_a_failover_ends_its_held_deletion(regions):
    us, eu = regions
    assert us.put("photos") == 200
    mirror(us, eu)
    make_standby_main(us, eu)
    assert eu.delete("photos") == 204
    work(eu, us)
    assert len(us.api("GET", "held-changes/")["results"]) == 1
    assert eu.put("photos") == 200
    work(eu, us)
    assert us.api("GET", "held-changes/")["results"] == []

    assert eu.delete("photos") == 204
    work(eu, us)
    assert len(us.api("GET", "held-changes/")["results"]) == 1


def test_region_that_took_over_keeps_the_buckets_in_the_mirror_that_it_offers(regions):
    us, eu = regions
    assert {us.put("photos"), us.put("photos/old", "old"), us.put("photos/gone", "gone")} == {200}
    mirror(us, eu)
    make_standby_main(us, eu)
    eu.api("DELETE", f"mirrors/{US}")
    assert (eu.put("photos/new", "new"), eu.delete("photos/gone"), us.put("own")) == (200, 204, 200)

    eu.api("POST", "mirrors/", {"region": US})
    assert eu.buckets_of(US)["covered"] == us.buckets_of(EU)["adopted"] == ["photos"]
    us.api("POST", f"mirrors/{EU}/accept")
    repair(eu, us, rounds=2)

    assert [us.get(f"photos/{key}") for key in ("old", "new", "gone")] == ["old", "new", 404]
    assert (us.put("photos/refused"), us.put("own/taken"), eu.get("own/taken")) == (503, 200, 404)
    assert eu.buckets_of(US)["copied"] == ["photos"]
    assert "photos" not in findings(eu)
    assert us.api("GET", "buckets/photos/")["copy"]["unreturned_write_count"] == 0


def test_new_mirror_keeps_a_bucket_that_was_made_at_the_standby(regions):
    us, eu = regions
    mirror(us, eu, writes="both")
    assert eu.put("photos") == 200
    work(eu, us)
    us.api("DELETE", f"mirrors/{EU}")
    assert us.put("photos/new", "new") == 200

    mirror(us, eu)

    assert eu.get("photos/new") == "new"


def test_new_mirror_leaves_out_the_copies_that_were_not_the_main_ones(regions):
    us, eu = regions
    for bucket in ("photos", "emptied"):
        assert (us.put(bucket), us.put(f"{bucket}/old", "old")) == (200, 200)
    mirror(us, eu)
    us.api("PATCH", f"mirrors/{EU}", {"exclude": ["emptied"]})
    assert eu.delete("emptied/old") == 204
    make_standby_main(us, eu)
    eu.api("DELETE", f"mirrors/{US}")

    mirror(eu, us)

    assert (eu.buckets_of(US)["left_out"], us.get("emptied/old")) == (["emptied"], "old")


def test_former_standby_cannot_take_the_originals_into_its_mirror(regions):
    us, eu = regions
    assert (us.put("photos"), us.put("photos/old", "old")) == (200, 200)
    mirror(us, eu)
    eu.api("DELETE", f"mirrors/{US}")
    assert eu.delete("photos/old") == 204

    mirror(eu, us)

    assert (eu.buckets_of(US)["left_out"], us.get("photos/old")) == (["photos"], "old")


@pytest.mark.parametrize("are_old_rules_gone", [True, False])
def test_deletes_at_the_former_main_region_are_reported_and_stay_there(regions, are_old_rules_gone):
    us, eu = regions
    for bucket in ("photos", "removed"):
        assert (us.put(bucket), us.put(f"{bucket}/old", "old")) == (200, 200)
    mirror(us, eu)
    make_standby_main(us, eu)
    eu.api("DELETE", f"mirrors/{US}")
    if are_old_rules_gone:
        work(us, eu)
    assert {us.delete(path) for path in ("photos/old", "removed/old", "removed")} == {204}

    mirror(eu, us)
    repair(eu, us, rounds=3)

    assert (eu.get("photos/old"), eu.get("removed/old")) == ("old", "old")
    groups = eu.buckets_of(US)
    assert (groups["waiting"], groups["left_out"]) == (["photos"], ["removed"])


def test_new_mirror_waits_until_the_rules_of_the_last_one_are_gone(regions):
    us, eu = regions
    assert us.put("photos") == 200
    mirror(us, eu)
    make_standby_main(us, eu)
    eu.api("DELETE", f"mirrors/{US}")
    eu.api("POST", "mirrors/", {"region": US})

    with patch.object(mirror_rules, "BATCH_SECONDS_MAX", -1):
        refusal = us.rest("POST", f"mirrors/{EU}/accept")

    assert (refusal.status_code, f"rs3gw mirror accept {EU}" in refusal.text) == (400, True)
    work(us, eu)
    assert us.rest("POST", f"mirrors/{EU}/accept").status_code == 200


def test_writes_that_the_last_mirror_has_sent_back_are_not_reported_as_missing(regions):
    us, eu = regions
    assert us.put("photos") == 200
    mirror(us, eu)
    make_standby_main(us, eu)
    assert eu.put("photos/new", "new") == 200
    work(eu, us)
    us.api("DELETE", f"mirrors/{EU}")
    work(us, eu)
    with eu.entered():
        # The worker does that once the mirror has ended.
        [decision] = main_sites.decisions_for_region(US)
        main_sites.delete_decision(US, decision)

    mirror(us, eu)

    copy = eu.api("GET", "buckets/photos/")["copy"]
    assert (us.get("photos/new"), copy["unreturned_write_count"]) == ("new", 0)
