"""Commands on the nodes of a mirror need no login."""

import io
import json

import pytest

from rs3gw.audit.models import AuditEntry
from rs3gw.command_line.operations import OPERATIONS
from tests.helpers import command_lines
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    exchange_reports,
    mirror,
    work,
)


def run(region, line, status=0, **how):
    with region.entered():
        found, text = command_lines.run(line, **how)
    assert (found, command_lines.too_wide(text)) == (status, []), (line, text)
    return text


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    us.put("photos")
    us.put("photos/cat", "meow")
    mirror(us, eu)
    exchange_reports((us, EU), (eu, US))
    return us, eu


def test_every_listing_works_on_a_node(mirrored, settings):
    settings.ALLOWED_HOSTS = ["s3.example.com"]
    for one in OPERATIONS:
        if one.method == "GET" and not (one.in_path() or one.needs or one.command == "tokens"):
            assert run(mirrored[1], one.command).strip()
    assert "rs3gw login" in run(mirrored[1], "tokens", status=1)


def test_reports_fit_a_terminal(mirrored):
    for line in (
        *("audit list", "audit check", "confirm", "conflicts", "disks lost", "outage", "scrub"),
        *("jobs", "rebalance --dry-run", "trace photos cat"),
    ):
        assert run(mirrored[0], line).strip()
    scrub = json.loads(run(mirrored[0], "scrub --json"))
    assert run(mirrored[0], f"jobs show scrub:{scrub['id']}").strip()
    assert f"mirror (1 bucket)  {US}" in run(mirrored[1], "failover")
    assert "1 object matches" in run(mirrored[0], f"rules preview photos {EU}")


def test_standby_undoes_a_delete_and_audits_it(mirrored):
    us, eu = mirrored
    us.delete("photos/cat")
    work(us, eu)
    [held] = json.loads(run(eu, "held-deletes --json"))

    run(eu, f"held-deletes undo {held['name']}")
    work(eu, us)

    assert us.get("photos/cat") == "meow"
    with eu.entered():
        assert AuditEntry.objects.get(via="command").action == "held-deletes undo"


def test_regions_pair_through_a_pipe(new_region):
    us, eu = new_region(US), new_region(EU)
    with us.entered():
        _, token = command_lines.run("regions invite", screen=io.StringIO)
    assert f"Paired with {US}" in run(eu, f"regions pair {token}")


def test_new_user_gets_a_key(new_region):
    us = new_region(US)
    made = json.loads(run(us, "users create --id shop --account alice --json"))
    assert made["access_key"] in run(us, "keys")
    assert "exists" in run(us, "users create --id shop", status=1)


def test_key_is_replaced_and_disabled(new_region):
    us = new_region(US)
    old = json.loads(run(us, "users create --id shop --json"))["access_key"]
    path = f"access-keys/{old}/"

    assert "Secret key" in run(us, f"keys replace {old} --overlap 2d")
    assert us.api("GET", path)["ends_at"]
    run(us, f"keys disable {old}")
    assert not us.api("GET", path)["is_enabled"]
    run(us, f"keys enable {old}")
    assert us.api("GET", path)["is_enabled"]


@pytest.mark.parametrize("option", ["--url=", "--token=of-a-viewer"])
def test_line_for_another_node_never_acts_on_this_one(new_region, option):
    us = new_region(US)
    assert "Specify the node" in run(us, f"buckets create photos {option}", status=2)
    assert us.get("photos") == 404


def test_promotion_of_a_named_bucket_leaves_the_mirror_where_it_is(regions):
    """The way back of a drill that the standby has started is such a promotion."""
    us, eu = regions
    for path in ("photos", "tmp-1", "tmp-1/cat"):
        us.put(path)
    mirror(us, eu, exclude=["tmp-*"])
    us.api("POST", "rules/", {"name": "out", "bucket": "tmp-1", "region": EU})
    work(us, eu)

    run(eu, f"failover promote {EU} --buckets tmp-1 --yes --no-wait")

    plan = eu.api("GET", "failover")
    assert [row["bucket"] for row in plan["buckets"] if row["decision"]] == ["tmp-1"]
    assert plan["mirror"]["decision"] is None
