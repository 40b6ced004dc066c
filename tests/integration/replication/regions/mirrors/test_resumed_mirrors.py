"""What happened while a mirror was ended, or left a bucket out, does no harm once it resumes."""

from unittest.mock import patch

from django.conf import settings
from django.contrib.auth.models import User

from rs3gw.people import services as people
from rs3gw.shared_people.people_registers import publish_changes
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, US, mirror, work
from tests.mirrors import fail_over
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
