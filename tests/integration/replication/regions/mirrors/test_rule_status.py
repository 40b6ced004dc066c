"""Every page, command and metric tells the same about a rule, and none is better than the copy."""

import re

import pytest
from django.test import Client

from replication.log.status import rule_backlog
from replication.regions.copying import selected_totals
from replication.regions.delete_guard import held_deletes
from replication.regions.sync_status import canaries, region_statements, undelivered
from tests.helpers import command_lines
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, findings, page, work

RULES = "replication/bucketreplicationconfig/"


@pytest.fixture(autouse=True)
def no_grace(monkeypatch):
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


def test_deletes_held_at_the_destination_wait_for_a_decision_there(copied, settings):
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
