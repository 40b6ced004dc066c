"""A region whose snapshot is put back finds out from its partner, and fetches what it has lost."""

import pytest
from django.test import Client

from cluster.rpc import peer_threads
from replication.regions import tasks
from replication.regions.agreed import rollback_records
from replication.regions.rollbacks import at_start
from rs3gw.common import identity
from rs3gw.s3.accounts import access_keys
from tests.helpers.command_lines import call_rs3gw
from tests.integration.replication.regions.mirrors.contents import (
    contents,
    create_buckets,
    write_objects,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    fail_over,
    findings,
    leap_ahead,
    mirror,
    pair,
    repair,
    restore,
    work,
)
from tests.simulation.regions import sites
from tests.simulation.regions.sites import key_of

EXPIRY = (
    "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration>"
    "<Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>"
)


def snapshot_of(region):
    return region.cloned(region.directory.with_name(f"snapshot-of-{region.region}"))


def start(network, region):
    network.sites[region.region] = region
    with region.entered():
        at_start.act_on(at_start.ask())
    return region


def catch_up(*regions, rounds=8):
    for _ in range(rounds):
        for region in regions:
            with region.entered():
                tasks.watch_regions()
                tasks.fetch_lost_changes()
        if not any(map(is_behind, regions)):
            return
        repair(*regions)


def is_behind(region):
    with region.entered():
        return bool(rollback_records.open_records())


def is_in_sync(region):
    return all(link["is_in_sync"] for link in region.api("GET", "cluster/sync")["links"])


def revoke_key_of_bob(region):
    with region.entered():
        access_keys.disable_access_key(access_keys.find_key(key_of("bob")))


@pytest.fixture(autouse=True)
def regions_are_asked_in_turn(monkeypatch):
    monkeypatch.setattr(peer_threads.threads, "submit", lambda _, call: call() or True)


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    assert us.put("logs") == us.put("logs/state", "old") == us.put("logs/gone", "old") == 200
    assert us.put("shop", account="bob") == us.put("shop/a", "a", account="bob") == 200
    mirror(us, eu)
    return us, eu


def change(us, eu):
    assert us.put("logs/state", "new") == us.put("logs/later", "new") == 200
    assert us.delete("logs/gone") == 204
    work(us, eu)


def copy_logs(source, destination):
    rule = {"name": "logs", "bucket": "logs", "region": destination.region}
    source.api("POST", "rules/", rule | {"delete_markers": True, "version_deletes": True})
    work(source, destination)


def state(region):
    return [region.get(f"logs/{key}") for key in ("state", "later", "gone")]


@pytest.mark.parametrize("rolled_back", [US, EU])
def test_site_of_a_mirror_refuses_clients_until_it_has_all_again(mirrored, network, rolled_back):
    us, eu = mirrored
    old = snapshot_of(network.sites[rolled_back])
    revoke_key_of_bob(us)
    change(us, eu)

    start(network, old)
    assert (*state(old), old.get("shop/a", "bob"), old.put("logs/new")) == (503,) * 5
    assert "gone back in time" in findings(old)
    assert not is_in_sync(old)
    with old.entered():
        assert "gone back" in Client().get("/healthz/ready").text
    catch_up(*network.sites.values())
    us, eu = network.sites[US], network.sites[EU]
    assert state(us) == state(eu) == ["new", "new", 404]
    assert old.get("shop/a", "bob") == 403
    assert us.put("logs/new", "newest") == 200
    work(us, eu)
    assert eu.get("logs/new") == "newest"
    repair(us, eu)
    assert "gone back" not in findings(us) + findings(eu)
    assert state(start(network, old)) == ["new", "new", 404]


def test_versions_locks_and_new_buckets_return(regions, network):
    us, eu = regions
    create_buckets(us)
    write_objects(us, "first")
    mirror(us, eu)
    old = snapshot_of(us)
    write_objects(us, "later")
    assert us.put("fresh") == us.put("fresh/a", "new") == 200
    us.api("POST", "jobs/", {"kind": "resync", "region": EU})
    work(us, eu)
    catch_up(start(network, old), eu)
    assert contents(old) == contents(us) == contents(eu)


def test_lifecycle_rule_that_was_removed_since_expires_nothing(mirrored, network):
    us, eu = mirrored
    assert us.put("logs", EXPIRY, {"lifecycle": ""}) == 200
    work(us, eu)
    old = snapshot_of(us)
    assert us.delete("logs", {"lifecycle": ""}) == 204
    change(us, eu)
    start(network, old).expire_objects()
    catch_up(old, eu)
    old.expire_objects()
    work(old, eu)
    assert old.get("shop/a", "bob") == "a"
    assert state(old) == state(eu) == ["new", "new", 404]


def test_main_site_from_before_a_fail_over_becomes_the_standby(mirrored, network):
    us, eu = mirrored
    old = snapshot_of(us)
    assert fail_over(us, eu)["decision"]["phase"] == "done"
    change(eu, us)
    assert start(network, old).put("logs/split") == 503
    catch_up(old, eu)
    assert state(old) == state(eu) == ["new", "new", 404]
    assert old.put("logs/split") == 503
    assert not is_behind(old)
    assert eu.put("logs/new", "newest") == 200
    work(old, eu)
    assert old.get("logs/new") == "newest"


@pytest.mark.parametrize("third", ["standby", "standby of a restored site", "destination"])
def test_standby_gets_the_lost_changes_that_only_a_third_region_had(
    mirrored, network, new_region, third
):
    us, eu = mirrored
    pair(us, ap := new_region(AP))
    if third == "destination":
        copy_logs(us, ap)
    else:
        mirror(us, ap)
    old, backup = snapshot_of(us), us.back_up()
    us.api("POST", f"regions/{EU}/pause/")
    change(us, ap)
    assert state(eu) == ["old", 404, "old"]
    old = restore(network, us, backup) if "restored" in third else start(network, old)
    catch_up(old, eu, ap)
    repair(old, eu, ap, rounds=4)
    assert state(old) == state(eu) == state(ap) == ["new", "new", 404]


def test_admin_says_why_it_trusts_no_login(mirrored, network):
    us, eu = mirrored
    old = snapshot_of(us)
    change(us, eu)
    with start(network, old).entered():
        answer = Client().get("/admin/")
    assert (answer.status_code, answer["Content-Type"]) == (503, "text/html; charset=utf-8")
    assert f"rs3gw regions pause {EU}" in answer.text


@pytest.mark.parametrize("is_rolled_back", [True, False])
def test_site_that_is_resumed_with_its_memory_asks_when_its_clock_leaps(
    mirrored, network, is_rolled_back
):
    us, eu = mirrored
    old = snapshot_of(us) if is_rolled_back else us
    change(us, eu)
    network.sites[US] = old
    with old.entered():
        leap_ahead()
    catch_up(old, eu, rounds=1)
    assert old.get("logs/state") == (503 if is_rolled_back else "new")
    catch_up(old, eu)
    assert state(old) == state(eu) == ["new", "new", 404]


def test_ordinary_restart_changes_nothing(mirrored, network):
    us, eu = mirrored
    change(us, eu)
    for region in mirrored:
        with region.entered():
            before = identity.load()
        assert state(start(network, region)) == ["new", "new", 404]
        with region.entered():
            assert identity.load() == before


@pytest.mark.parametrize("rolled_back", [US, EU, None])
def test_site_starts_without_its_partner_and_finds_out_later(mirrored, network, rolled_back):
    us, eu = mirrored
    old = snapshot_of(network.sites[rolled_back]) if rolled_back else us
    change(us, eu)
    network.is_cut = True
    start(network, old)
    us, eu = network.sites[US], network.sites[EU]
    assert old.get("shop/a", "bob") == "a"
    keys = [f"logs/meanwhile-{number}" for number in range(8)]
    assert {us.put(key, key) for key in keys} == {200}
    start(network, old)

    network.is_cut = False
    work(us, eu)
    assert old.get("logs/state") == (503 if rolled_back else "new")
    catch_up(us, eu)
    assert [eu.get(key) for key in keys] == keys
    assert state(us) == state(eu) == ["new", "new", 404]
    assert [us.get(key) for key in keys] == keys


def test_partner_of_the_last_release_tells_a_main_site_too(mirrored, network, monkeypatch):
    us, eu = mirrored
    old = snapshot_of(us)
    change(us, eu)
    resolve = sites.resolve
    monkeypatch.setattr(
        sites, "resolve", lambda path, **named: resolve(path.replace("seen", "x"), **named)
    )
    assert state(start(network, old)) == [503] * 3


def test_operator_who_pauses_a_lost_partner_gets_the_old_data(mirrored, network):
    us, eu = mirrored
    old = snapshot_of(us)
    change(us, eu)
    start(network, old)
    network.is_cut = True
    catch_up(old, rounds=1)
    assert state(old) == [503] * 3
    assert old.rest("POST", f"regions/{EU}/pause/").status_code == 503
    with old.entered():
        call_rs3gw("regions", "pause", EU)
    catch_up(old, rounds=1)
    assert state(old) == ["old", 404, "old"]

    network.is_cut = False
    old.api("POST", f"regions/{EU}/resume/")
    catch_up(old, eu)
    assert state(old) == ["new", "new", 404]


def test_deletes_that_a_standby_returns_unasked_count_for_the_safety_limit(mirrored, network):
    us, eu = mirrored
    keys = [f"logs/{number}" for number in range(4)]
    assert {us.put(key, "text") for key in keys} == {200}
    work(us, eu)
    old = snapshot_of(us)
    assert {us.delete(key) for key in keys} == {204}
    work(us, eu)
    old.api("PUT", "buckets/logs/delete-guard/", {"count": 2, "percent": 0})
    catch_up(start(network, old), eu)
    assert "text" in [old.get(key) for key in keys]


@pytest.mark.parametrize("rolled_back", [US, EU])
def test_source_and_destination_of_a_rule_catch_up(regions, network, rolled_back):
    us, eu = regions
    assert us.put("logs") == us.put("logs/state", "old") == us.put("logs/gone", "old") == 200
    copy_logs(us, eu)
    old = snapshot_of(network.sites[rolled_back])
    change(us, eu)
    assert state(eu) == ["new", "new", 404]
    assert rolled_back == EU or eu.put("logs/own", "stays there") == 200

    assert state(start(network, old)) == [503] * 3
    us, eu = network.sites[US], network.sites[EU]
    catch_up(us, eu)
    assert state(us) == state(eu) == ["new", "new", 404]
    assert (us.get("logs/own"), us.put("logs/new", "newest")) == (404, 200)
    work(us, eu)
    assert eu.get("logs/new") == "newest"
