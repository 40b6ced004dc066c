"""No status claims a copy that the other region has not counted, and no fail-over relies on one."""

from types import SimpleNamespace

import pytest
from django.db import connection

from cluster.errors import PeerUnreachable
from replication.log.core.batch_encoding import decode_batch
from replication.log.member_endpoints import MERGE_ENTRIES
from replication.log.sending import large_transfers
from replication.models import CopyJob, Lane
from replication.models.register import Register
from replication.regions.copying import compare_and_copy, unsendable_gaps
from replication.regions.tasks import fetch_statements
from replication.repair import writer_ids
from replication.repair.anti_entropy import index_queries, member_gaps
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    Region,
    advance,
    fail_over,
    mirror,
    pair,
    promote,
    repair,
    work,
)
from tests.simulation.regions.sites import key_of

ALL = {"copied", "in sync", "has a copy", "COMPLETED"}


@pytest.fixture
def mirrored(regions, monkeypatch):
    for module in (compare_and_copy, unsendable_gaps):
        monkeypatch.setattr(module, "RECHECK_DELAY_SECONDS", 0)
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == 200
    mirror(us, eu)
    return us, eu


def header(region, key="a"):
    return region.s3(key_of("alice"), "HEAD", f"/books/{key}").headers["x-amz-replication-status"]


def claims(region, key="a"):
    """Return the good things that a region says about the bucket and one of its keys."""
    mirrors = region.api("GET", "mirrors/")["results"]
    found = {
        "copied": any("books" in one["buckets"]["copied"]["names"] for one in mirrors),
        "in sync": region.api("GET", "cluster/sync")["links"][0]["is_in_sync"],
        "has a copy": "books" not in region.api("GET", "overview")["buckets_without_remote_copy"],
        "COMPLETED": header(region, key) == "COMPLETED",
    }
    return {name for name, is_claimed in found.items() if is_claimed}


def test_write_in_a_paused_rule_is_pending_and_differs_until_it_is_resumed(mirrored):
    us, eu = mirrored
    us.api("POST", f"rules/books@{EU}/pause/")
    us.put("books/b", "new")
    us.api("POST", "jobs/", {"kind": "verify", "region": EU})
    work(us, eu)
    assert (header(us), claims(us, "b")) == ("COMPLETED", {"copied", "has a copy"})
    assert "in sync" not in claims(eu)
    with us.entered():
        assert CopyJob.objects.get(kind="verify").causes == {"rule_paused": 1}
    us.api("POST", f"rules/books@{EU}/resume/")
    work(us, eu)
    assert (claims(us, "b"), claims(eu)) == (ALL, ALL - {"COMPLETED"})


def test_versions_of_a_former_writer_id_are_completed_once_they_are_counted(mirrored):
    us, eu = mirrored
    us.put("books/b", "new")
    with us.entered():
        writer_ids.renew_writer_id()
    assert header(us, "b") == "PENDING"
    work(us, eu)
    assert (header(us), header(us, "b"), eu.get("books/b")) == ("COMPLETED", "COMPLETED", "new")


def test_mirror_from_before_807d75d1_gets_its_receipts_by_itself(mirrored):
    us, eu = mirrored
    with us.entered():
        Register.objects.filter(scope="receipt").delete()
    assert claims(us) == set()
    work(us, eu)
    assert claims(us) == ALL


def test_nothing_is_copied_while_changes_have_left_the_log_unsent(mirrored):
    us, eu = mirrored
    with us.entered():
        Lane.objects.update(state="resync")
    assert claims(us) == set()
    assert claims(eu) == {"has a copy"}
    work(us, eu)
    assert claims(us) == ALL


@pytest.mark.parametrize("lost", [EU, US])
def test_region_of_an_ordinary_rule_is_rebuilt_and_paired_again(regions, network, tmp_path, lost):
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == 200
    us.api("POST", "rules/", {"name": "out", "bucket": "books", "region": EU})
    work(us, eu)
    survivor = us if lost == EU else eu
    assert claims(survivor) >= {"in sync", "has a copy"}
    network.sites[lost] = rebuilt = Region(lost, tmp_path / "new", connection.connection).set_up()
    pair(survivor, rebuilt)
    assert claims(survivor) == set()
    work(survivor, rebuilt)
    expected = (ALL - {"copied"}, "old") if lost == EU else (set(), 404)
    assert (claims(survivor), rebuilt.get("books/a")) == expected


def test_deleted_copy_is_pending_until_its_rule_is_paused_and_resumed(regions):
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == 200
    us.api("POST", "rules/", {"name": "out", "bucket": "books", "region": EU})
    work(us, eu)
    assert eu.delete("books/a") == eu.delete("books") == 204
    with us.entered():
        fetch_statements()
    assert (header(us), claims(us)) == ("PENDING", set())
    for action in ("pause", "resume"):
        us.api("POST", f"rules/out/{action}/")
    work(us, eu)
    assert (claims(us), eu.get("books/a")) == (ALL - {"copied"}, "old")


def test_rebuilt_main_region_counts_only_after_its_refill(mirrored, network, tmp_path):
    _, eu = mirrored
    network.sites[US] = us = Region(US, tmp_path / "new", connection.connection).set_up()
    promote(eu, force=True)
    us.api("POST", "mirrors/join", {"token": eu.api("POST", "mirrors/invite")["token"]})
    assert claims(eu) == set()
    repair(us, eu, rounds=4)
    assert fail_over(eu, us)["main_site"] == US
    assert claims(us) == ALL


def test_standby_without_its_main_region_shows_only_what_was_reported_complete(mirrored, network):
    us, eu = mirrored
    with eu.entered():
        fetch_statements()
    us.put("later")
    work(us, eu)
    network.is_cut = True
    groups = eu.buckets_of(US)
    assert (groups["copied"], groups["waiting"]) == (["books"], ["later"])


def test_planned_failover_is_refused_while_a_file_is_gone_at_the_standby(mirrored):
    us, eu = mirrored
    text = "x" * 300_000
    us.put("books/large", text)
    work(us, eu)
    with us.entered():
        for lane in Lane.objects.all():
            large_transfers.send_all_streams(lane.pk, seconds_max=60)
    with eu.entered():
        name = ObjectVersion.objects.get(key="large").sha256
    next(eu.directory.rglob(f"*{name[8:]}")).unlink()

    row = fail_over(us, eu)

    assert (row["main_site"], row["decision"]["held_ms"]) == (US, 0)
    assert "such as large of books" in row["status"]
    assert (claims(us, "large"), header(us)) == (set(), "COMPLETED")
    assert "copied" not in claims(eu)
    refused = promote(eu)
    assert refused.status_code in range(400, 500)
    assert "cannot read some objects of books" in refused.text
    with eu.entered():
        blobs.stage([text.encode()]).install()
    assert claims(us, "large") == ALL
    assert fail_over(us, eu)["main_site"] == EU


def test_way_back_is_refused_if_the_old_main_region_lacks_its_own_write(mirrored):
    us, eu = mirrored
    assert fail_over(us, eu)["main_site"] == EU
    assert claims(eu) == ALL - {"COMPLETED"}
    with us.entered():
        ObjectVersion.objects.all().delete()

    row = fail_over(eu, us)

    assert (row["main_site"], claims(eu)) == (EU, set())
    assert "such as a of books" in row["status"]
    assert eu.put("books/a", "old") == 200
    assert (fail_over(eu, us)["main_site"], us.get("books/a")) == (US, "old")


def test_way_back_to_a_snapshot_is_refused_for_an_empty_bucket(mirrored, network, tmp_path):
    us, eu = mirrored
    snapshot = us.cloned(tmp_path / "snapshot")
    us.put("empty")
    work(us, eu)
    network.sites[US] = snapshot
    promote(eu, force=True)
    work(snapshot, eu)
    assert f"{US} has lost its bucket empty" in fail_over(eu, snapshot)["status"]
    assert eu.api("GET", "failover")["buckets_without_remote_copy"] == ["empty"]


def test_covered_bucket_whose_name_is_taken_needs_a_forced_failover(regions):
    us, eu = regions
    assert us.put("books") == eu.put("books", account="bob") == 200
    mirror(us, eu)
    assert f"{EU} has no copy of books" in promote(eu).text
    assert promote(eu, force=True).status_code == 202


def test_cancelled_failover_stops_its_comparison(mirrored):
    us, eu = mirrored
    promote(eu)
    advance(us, eu)
    assert "The comparison is 0 % done." in eu.api("GET", "failover")["mirror"]["notes"]
    eu.api("POST", "failover/cancel")
    advance(us, eu)
    assert not us.has_open_job("resync")


@pytest.mark.parametrize("member", ["takes it", "drops it", "has a later one", "is down"])
def test_planned_fail_over_looks_at_each_node_of_the_standby(mirrored, monkeypatch, member):
    sent = set()

    def answer(_, endpoint, request, **__):
        if member == "is down":
            raise PeerUnreachable("It is down.")
        if endpoint is MERGE_ENTRIES:
            return sent.update(event.key for event in decode_batch(request).events)
        if "keys" not in request:
            return {"sums": [], "items": []}
        if sent and member == "takes it":
            return index_queries.run_query(index_queries.IndexQuery(**request))
        return {"items": [("a", "null", 512, 1, "live", "")] if member == "has a later one" else []}

    others = [SimpleNamespace(is_self=False)]
    monkeypatch.setattr(member_gaps, "cluster", SimpleNamespace(routable=others.copy))
    monkeypatch.setattr(member_gaps, "call", answer)

    decision = fail_over(*mirrored)["decision"]

    assert sent == (set() if member == "is down" else {"a"})
    assert decision["phase"] == ("cancelled" if member == "drops it" else "done")
    assert ("a of books" in decision["note"]) is (member == "drops it")
