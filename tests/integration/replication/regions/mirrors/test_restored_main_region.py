"""A restored main region gets its later changes back from the standby."""

import pytest

from replication.regions.kept_deletes import wave_registers
from rs3gw.storage.models import ObjectState, ObjectVersion
from tests.integration.replication.regions.mirrors.contents import (
    ALICE,
    BUCKETS,
    HOLD,
    contents,
    create_buckets,
    write_objects,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    exchange_reports,
    findings,
    mirror,
    repair,
    restore,
    work,
)


@pytest.mark.parametrize("has_bodies", [True, False])
def test_restored_main_region_gets_its_later_changes_back(regions, network, has_bodies):
    us, eu = regions
    create_buckets(us)
    write_objects(us, "first")
    mirror(us, eu)
    backup = us.back_up(has_bodies=has_bodies)
    write_objects(us, "later")
    assert us.delete("plain/first") == 204
    assert us.put("fresh") == us.put("fresh/a", "new") == 200
    us.api("PUT", "buckets/fresh/history/", {"days": 9})
    # These regions have no streams for large objects.
    us.api("POST", "jobs/", {"kind": "resync", "region": EU})
    work(us, eu)
    wanted = contents(us)
    assert contents(eu) == wanted

    us = restore(network, us, backup)
    assert "copied" not in us.buckets_of(EU)
    repair(us, eu, rounds=3)
    assert contents(us) == wanted == contents(eu)
    assert us.api("GET", "buckets/fresh/history/")["days"] == 9
    assert "restored" not in findings(us) + findings(eu)
    assert us.buckets_of(EU)["copied"] == ["fresh", *BUCKETS]
    assert (us.put("fresh/a", "newest"), us.delete("plain/later")) == (200, 204)
    work(us, eu)
    assert (eu.get("fresh/a"), eu.get("plain/later")) == ("newest", 404)


def test_returning_changes_undo_no_newer_write_and_end_no_lock(regions, network):
    us, eu = regions
    create_buckets(us)
    write_objects(us, "first")
    mirror(us, eu)
    backup = us.back_up()
    assert us.put("plain/first", "lost") == 200
    assert us.put("locked/first", HOLD.format("OFF"), {"legal-hold": ""}) == 200
    work(us, eu)
    us = restore(network, us, backup)
    assert us.put("plain/first", "newer") == 200
    repair(us, eu, rounds=3)
    assert us.get("plain/first") == eu.get("plain/first") == "newer"
    assert b"ON" in us.s3(ALICE, "GET", "/locked/first", {"legal-hold": ""}).body


def test_restored_standby_that_had_become_main_is_treated_like_the_origin(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    work(eu, us)
    backup = eu.back_up()
    assert eu.put("logs/a", "new", account="bob") == 200
    work(eu, us)
    eu = restore(network, eu, backup)
    repair(eu, us, rounds=2)
    assert us.get("logs/a", "bob") == eu.get("logs/a", "bob") == "new"


def test_origin_restored_from_before_a_failover_steps_down_and_catches_up(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    backup = us.back_up()
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    assert eu.put("logs/a", "a", account="bob") == eu.put("fresh", account="bob") == 200
    assert eu.put("fresh/a", "a", account="bob") == 200
    work(eu, us)
    eu.api("POST", f"rules/logs@{US}/pause/")

    us = restore(network, us, backup)
    exchange_reports((us, EU))
    repair(us, eu, rounds=2)
    assert us.put("logs/b", account="bob") == 503
    assert "us-east-1 was restored" in findings(us)
    eu.api("POST", f"rules/logs@{US}/resume/")
    repair(eu, us, rounds=2)
    assert [us.get(path, "bob") for path in ("logs/a", "fresh/a")] == ["a", "a"]
    assert us.get("fresh/a") == 403
    assert "restored" not in findings(us) + findings(eu)


def test_standby_restored_from_before_its_takeover_becomes_main_again(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    backup = eu.back_up()
    assert us.put("logs/before", "a", account="bob") == 200
    work(us, eu)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    assert eu.put("logs/after", "b", account="bob") == 200
    work(eu, us)

    eu = restore(network, eu, backup)
    exchange_reports((eu, US))
    repair(eu, us, rounds=3)
    assert [us.get(f"logs/{key}", "bob") for key in ("before", "after")] == ["a", "b"]
    assert (eu.get("logs/before", "bob"), eu.put("logs/new", account="bob")) == ("a", 200)
    assert eu.get("logs/after", "bob") == "b"


@pytest.mark.parametrize("is_written_first", [True, False])
def test_deletes_whose_tombstones_are_gone_do_not_return(regions, network, is_written_first):
    us, eu = regions
    if not is_written_first:
        mirror(us, eu)
    assert us.put("logs") == us.put("old") == us.put("versions") == 200
    assert us.put("versions", VERSIONING, {"versioning": ""}) == 200
    paths = ["logs/gone", "logs/again", "logs/stays", "old/a", "versions/a"]
    assert {us.put(path, "first") for path in paths} == {200}
    mirror(us, eu) if is_written_first else work(us, eu)
    version = us.s3(ALICE, "GET", "/versions/a").headers["x-amz-version-id"]
    assert us.put("logs/unsent", "first") == 200
    backup = us.back_up()
    assert {us.delete(path) for path in ("logs/gone", "logs/again", "old/a", "old")} == {204}
    assert us.delete("versions/a", {"versionId": version}) == 204
    work(us, eu)
    with eu.entered():
        # As the clean-up does, some days later.
        ObjectVersion.objects.filter(state=ObjectState.TOMBSTONE).delete()
        wave_registers.rows().delete()
    assert us.put("logs/again", "second") == 200
    work(us, eu)

    us = restore(network, us, backup)
    repair(us, eu, rounds=3)
    us.api("POST", "jobs/", {"kind": "resync", "region": EU})
    work(us, eu)
    for region in (us, eu):
        assert [region.get(path) for path in paths] == [404, "second", "first", 404, 404]
        assert region.get("logs/unsent") == "first"
        assert region.s3(ALICE, "HEAD", "/old").status == 404


def test_object_that_a_restored_standby_has_lost_is_not_taken_for_deleted(regions, network):
    us, eu = regions
    assert us.put("logs") == 200
    mirror(us, eu)
    older = eu.back_up()
    assert us.put("logs/only-here", "text") == 200
    work(us, eu)
    backup = us.back_up()
    eu = restore(network, eu, older)
    assert us.put("logs/later", "text") == 200
    work(us)
    us = restore(network, us, backup, "restored-too")
    repair(us, eu, rounds=4)
    assert us.get("logs/only-here") == eu.get("logs/only-here") == "text"
