"""Every page, command and metric tells the same about a rule, and none is better than the copy."""

import re
from functools import partial
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest
from django.test import Client

from cluster.rpc import peer_threads
from replication.log.sending import region_traffic
from replication.log.status import rule_backlog
from replication.models import Delivery, Lane, ReplicationEventRecord
from replication.regions.copying import deleted_delivery, selected_totals
from replication.regions.delete_guard import held_deletes
from replication.regions.expiry.expiry_waits import ExpiryWaits
from replication.regions.sync_status import canaries, region_statements, undelivered
from rs3gw.common import clock
from rs3gw.storage import selectors
from tests.helpers import command_lines
from tests.helpers.team_members import make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, findings, page, work

RULES = "replication/bucketreplicationconfig/"


@pytest.fixture(autouse=True)
def no_waits(monkeypatch):
    # The regions share their settings, so the trace must not ask one from another thread.
    monkeypatch.setattr(peer_threads.threads, "submit", lambda _, call: call() or True)
    monkeypatch.setattr(canaries, "GRACE_SECONDS", 0.0)


@pytest.fixture
def copied(regions):
    """A rule that has copied one object."""
    us, eu = regions
    us.put("app")
    us.put("app/first", "1")
    add_rule(us, "out", delete_markers=True)
    work(us, eu)
    return us, eu


def add_rule(region, name, **options):
    region.api("POST", "rules/", {"name": name, "bucket": "app", "region": EU, **options})


def status(region, rule="out"):
    return region.api("GET", f"rules/{rule}/")["status"]


def link(region):
    return next(
        one for one in region.api("GET", "cluster/sync")["links"] if one["kind"] == "region"
    )


def listed(region, rule="out", query=""):
    return region.api("GET", f"rules/{rule}/undelivered/{query}")


def metrics(region):
    """Return the values of the metrics of the rule `out`, by the end of their names."""
    with region.entered():
        text = Client().get("/metrics", headers={"Authorization": f"Token {region.token}"}).text
    found = re.findall(r'(?m)^rs3gw_rule_(\w+)\{.*rule="out".*\} (.*)$', text)
    return {name: float(value) for name, value in found}


def run(region, line):
    with region.entered():
        code, text = command_lines.run(line)
    assert code == 0, text
    return " ".join(text.split())


def test_delivered_rule_has_arrived_everywhere(copied):
    us, eu = copied
    assert eu.get("app/first") == "1"
    assert (status(us)["state"], status(us)["objects"]) == ("arrived", 0)
    assert link(us)["is_in_sync"]
    assert (listed(us)["results"], listed(us)["notes"]) == ([], [])
    assert metrics(us)["waiting_objects"] == metrics(us)["oldest_waiting_seconds"] == 0
    assert f"{EU} has all that the rule selects" in page(us, "undelivered/?rule=out")
    assert "Up to date" in page(us, "replication/replicationregion/")


def test_cut_link_shows_its_failure_on_every_page(copied, network):
    us, eu = copied
    network.is_cut = True
    us.put("app/late", "12345")
    us.work()

    told = status(us)
    assert (told["state"], told["cause"], told["size_bytes"]) == ("waiting", "failing", 5)
    assert "Connection refused" in told["reason"]
    for path in (RULES, "replication/replicationregion/", "replication/peerlink/"):
        assert "Connection refused" in page(us, path), path
    assert "Connection refused" in " ".join(link(us)["reasons"])
    assert "undelivered/?rule=out" in page(us, "events/")
    assert ">late<" in page(us, "undelivered/?rule=out")
    assert "late" in run(us, "rules undelivered out") and "failing" in run(us, "rules")

    network.is_cut = False
    work(us, eu)
    assert status(us)["state"] == "arrived"


def test_paused_rule_has_figures_and_lists_its_objects_in_pages(copied):
    us, eu = copied
    us.api("POST", "rules/out/pause/")
    keys = [f"k{number}" for number in range(5)]
    for key in keys:
        us.put(f"app/{key}", "123")
    work(us, eu)

    figures = metrics(us)
    assert (figures["waiting_objects"], figures["waiting_bytes"]) == (5, 15)
    assert figures["oldest_waiting_seconds"] > 0
    assert not link(us)["is_in_sync"] and link(us)["evidence"]["waiting"] == 5
    pages = [listed(us, query="?limit=2")]
    while start := pages[-1]["next_start"]:
        pages.append(listed(us, query=f"?limit=2&start={start}"))
    rows = [row for one in pages for row in one["results"]]
    assert len(pages) == 3 and sorted(row["key"] for row in rows) == keys
    assert {(row["size_bytes"], row["cause"]) for row in rows} == {(3, "paused")}
    assert us.rest("GET", "rules/out/undelivered/?start=1-2").status_code == 400


def test_list_goes_on_behind_many_changes_that_the_rule_leaves_out(copied, monkeypatch):
    us, _ = copied
    monkeypatch.setattr(undelivered, "EVENTS_READ_MAX", 2)
    us.api("PATCH", "rules/out/", {"filter": {"size_min": 3}, "left": "keep"})
    work(*copied)
    for number in range(4):
        us.put(f"app/small{number}", "1")
    us.put("app/large", "12345")
    pages = [listed(us)]
    while start := pages[-1]["next_start"]:
        pages.append(listed(us, query=f"?start={start}"))
    assert [row["key"] for one in pages for row in one["results"]] == ["large"]


def test_rule_is_not_up_to_date_behind_a_long_backlog_of_another_rule(regions, monkeypatch):
    us, eu = regions
    us.put("app")
    add_rule(us, "large", filter={"size_min": 3}, priority=2)
    add_rule(us, "small", filter={"size_max": 1}, priority=1)
    work(us, eu)
    monkeypatch.setattr(rule_backlog, "EVALUATED_EVENTS_MAX", 1)
    us.put("app/k", "12345")
    us.put("app/k", "1")
    assert status(us, "small")["state"] == "waiting"


def test_deletes_held_at_the_destination_wait_for_a_decision_there(copied):
    us, eu = copied
    for key in "abc":
        us.put(f"app/{key}", key)
    work(us, eu)
    eu.api("PUT", "buckets/app/delete-guard/", {"count": 1, "percent": 0})
    for key in "abc":
        us.delete(f"app/{key}")
        work(us, eu)
    with us.entered():
        region_statements.refresh()

    assert eu.get("app/c") == "c"
    told = status(us)
    assert (told["state"], told["cause"], told["held_deletes"]) == ("waiting", "deletes_held", 2)
    assert f"2 deletes wait for a decision in {EU}" in " ".join(link(us)["reasons"])
    assert f"2 deletes wait for a decision in {EU}" in findings(us)
    trace = us.api("GET", "trace?bucket=app&key=c")
    assert "waits for a decision there" in trace["headline"]
    assert "waits for a decision there" in trace["verdict"]

    [hold] = eu.api("GET", "held-deletes/")["results"]
    eu.api("POST", f"held-deletes/{hold['name']}/release/")
    with eu.entered():
        held_deletes.apply_decisions()
    assert link(us)["is_in_sync"] and status(us)["state"] == "arrived"


@pytest.mark.parametrize("read_max", [4, 1000])
@pytest.mark.parametrize("chosen", [{"prefix": "k1"}, {"size_max": 1}])
def test_first_copy_counts_only_selected_bytes(regions, network, monkeypatch, chosen, read_max):
    us, eu = regions
    monkeypatch.setattr(selected_totals, "PAGE_ROWS", min(read_max, 1000))
    monkeypatch.setattr(selected_totals, "VERSIONS_READ_MAX", read_max)
    us.put("app")
    for number in range(6):
        us.put(f"app/k0{number}", "x" * 100)
        us.put(f"app/k1{number}", "x")
    network.is_cut = True
    add_rule(us, "out", filter=chosen)
    us.work()
    assert status(us)["size_bytes"] == 6
    assert "not listed" in " ".join(listed(us)["notes"])
    network.is_cut = False
    work(us, eu)
    job = us.api("GET", "jobs/backfill:out/")
    assert job["done_bytes"] == 6 and job["percent"] == 100


def test_question_of_deleting_a_rule_says_what_is_dropped(regions, network):
    us, _ = regions
    us.put("app")
    us.put("app/old", "1")
    network.is_cut = True
    add_rule(us, "out")
    us.work()
    rule_id = re.search(rf"{RULES}([^/]+)/change/", page(us, RULES))[1]
    question = page(us, f"{RULES}{rule_id}/delete/")
    assert "What has not arrived is dropped" in question and "ends unfinished" in question


def test_status_names_the_bandwidth_limit(copied):
    us, _ = copied
    us.api("PATCH", "rules/out/", {"bandwidth_bytes_per_second": 100_000})
    us.put("app/late", "1")
    assert "A bandwidth limit of" in status(us)["reason"]


def test_deleted_copy_is_filled_again_when_a_new_object_makes_it_anew(copied):
    us, eu = copied

    def ask_and_work():
        with us.entered():
            region_statements.refresh()
        work(us, eu)

    eu.delete("app/first")
    eu.delete("app")
    ask_and_work()
    assert status(us)["state"] != "arrived"
    us.put("app/second", "2")
    work(us, eu)
    ask_and_work()
    assert (eu.get("app/first"), status(us)["state"]) == ("1", "arrived")


@pytest.fixture
def keeping(copied):
    """A paused rule that copies no deletes, and three objects that were deleted unsent."""
    us, eu = copied
    us.api("PATCH", "rules/out/", {"delete_markers": False, "version_deletes": False})
    work(us, eu)
    us.api("POST", "rules/out/pause/")
    for key in ("a", "b/c-d", "c"):
        us.put(f"app/{key}", "12345")
        us.delete(f"app/{key}")
    return us, eu


def settle(us, eu):
    work(us, eu)
    with us.entered():
        deleted_delivery.start_due()
    work(us, eu)


def test_kept_deleted_versions_are_counted_listed_and_warned_of(keeping):
    us, eu = keeping
    assert status(us)["deleted_versions"] == 3
    assert "3 deleted versions (15 B) stay until the rule out has delivered" in findings(us)
    assert "new writes are refused" in findings(us)
    pages = [listed(us, query="?limit=1")]
    while start := pages[-1]["next_start"]:
        pages.append(listed(us, query=f"?{urlencode({'limit': 1, 'start': start})}"))
    rows = [row for one in pages for row in one["results"] if row["change"] == "deleted_version"]
    assert sorted(row["key"] for row in rows) == ["a", "b/c-d", "c"]

    us.api("POST", "rules/out/resume/")
    settle(us, eu)
    assert (status(us)["state"], eu.get("app/c")) == ("arrived", "12345")
    assert "deleted versions" not in findings(us)


def test_overview_names_the_rule_that_expiries_wait_for(copied):
    us, eu = copied
    us.api("POST", "rules/out/pause/")
    us.put("app/late", "12345")
    with us.entered():
        bucket, waits = selectors.get_bucket("app"), ExpiryWaits()
        assert waits.waits_for_copy(bucket, selectors.find_entry(bucket, "late"), by_marker=False)
        waits.save(())
    assert "1 expired version (5 B) stays until the rule out has delivered" in findings(us)
    assert "until the rule is resumed" in findings(us)

    us.api("POST", "rules/out/resume/")
    work(us, eu)
    assert "expired version" not in findings(us)


def test_backlog_is_given_up_only_by_somebody_who_has_seen_its_size(keeping):
    us, eu = keeping
    assert "are erased for good: 3" in page(us, "undelivered/give-up/?rule=out")
    assert us.rest("POST", "rules/out/give-up/", {"objects": 1}).status_code == 400
    assert status(us)["deleted_versions"] == 3

    assert "Gave up" in run(us, "rules give-up out --yes")
    us.api("POST", "rules/out/resume/")
    us.put("app/later", "2")
    settle(us, eu)
    assert (status(us)["state"], status(us)["objects"]) == ("arrived", 0)
    assert [eu.get(f"app/{key}") for key in ("first", "c", "later")] == ["1", 404, "2"]


def test_write_that_was_given_up_counts_as_missing(copied):
    us, eu = copied
    us.put("app/skipped", "1")
    with us.entered():
        event = ReplicationEventRecord.objects.get(key="skipped")
        lane = Lane.objects.get(destination=EU, shard=event.shard)
        now = clock.utcnow()
        Delivery.objects.create(
            lane=lane, event=event, state="parked", cause="other", created_at=now
        )
        Lane.objects.filter(pk=lane.pk).update(cursor=event.position)
    assert [(row["key"], row["cause"]) for row in listed(us)["results"]] == [("skipped", "parked")]
    us.api(
        "POST",
        "failures/skip",
        {"kind": "region", "destination": EU, "cause": "other", "reason": "No."},
    )
    assert (status(us)["cause"], eu.get("app/skipped")) == ("objects_missing", 404)


def test_trace_does_not_confirm_a_version_whose_tags_wait(copied):
    us, _ = copied
    tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert us.put("app/first", tags, {"tagging": ""}) == 200
    trace = us.api("GET", "trace?bucket=app&key=first")
    assert trace["status"] == "PENDING" and trace["headline"].startswith("Not confirmed")


def test_backlog_and_list_of_another_member_are_added(copied, network, monkeypatch):
    """The member's answers are this node's own, after a round trip through the wire format."""
    us, _ = copied
    network.is_cut = True
    us.put("app/late", "12345")
    us.work()

    def ask(handler, _peers, endpoint, query):
        answer = endpoint.answer.decode(endpoint.answer.encode(handler.function(None, query)))
        return SimpleNamespace(answers={"node-2": answer})

    for module in (region_traffic, undelivered):
        monkeypatch.setattr(module, "call_many", partial(ask, module.handle_member_request))
    assert (status(us)["objects"], status(us)["size_bytes"]) == (2, 10)
    assert link(us)["evidence"]["waiting"] == 2
    assert [row["key"] for row in listed(us)["results"]] == ["late"]


def test_member_sees_only_own_rules_and_no_addresses(copied, network):
    us, _ = copied
    network.is_cut = True
    us.put("app/late", "12345")
    us.work()
    with us.entered():
        for path in ("/api/rules/out/undelivered/", "/admin/undelivered/?rule=out"):
            own, other = Client(), Client()
            own.force_login(make_member(f"ada{len(path)}", alice="owner"))
            other.force_login(make_member(f"bo{len(path)}", bob="owner"))
            text = own.get(path).text
            assert "late" in text and "Connection refused" not in text and "(<bdi>node" not in text
            assert other.get(path).status_code == 404
        assert own.get("/admin/undelivered/give-up/?rule=out").status_code == 403
