"""Checks that no status of a region claims more than the readings of both sites show."""

from datetime import datetime

from django.conf import settings

from tests.simulation.regions.mirror_life.readings import on_version
from tests.simulation.regions.sites import OTHER


def copied_buckets(node):
    answer = node.rest("GET", f"mirrors/{OTHER[node.region]}")
    groups = answer.json().get("buckets")
    return set(groups["copied"]["names"]) if groups else set()


def reasons_against_sync(nodes):
    """Return why the nodes of a region do not call the other region in sync."""
    reasons = []
    for node in nodes:
        links = [one for one in node.api("GET", "cluster/sync")["links"] if one["kind"] == "region"]
        if not (links and links[0]["is_in_sync"]):
            reasons.append(links[0]["reasons"] if links else "no link")
    return reasons


def held_deletes(node):
    return node.api("GET", "held-deletes/?state=held")["results"]


def check(ledger, nodes, readings, sender):
    """Ask only about what `sender` has and the other region lacks: no other claim can be false."""
    receiver = OTHER[sender]
    here, there = readings[sender].items, readings[receiver].items
    missing = (ledger.kept & here) - there
    undeleted = {item for item in there - here if ledger.gone.get(item) == sender}
    if missing or (undeleted and not held_deletes(nodes[receiver][0])):
        differing = missing or undeleted
        assert reasons_against_sync(nodes[sender]), f"in sync: says {sender} despite {differing}"
    for item in sorted(missing):
        status = on_version(nodes[sender][0], "HEAD", item).headers.get("x-amz-replication-status")
        assert status != "COMPLETED", f"COMPLETED: says {sender} of {item}"
    incomplete = {
        item.bucket
        for item in missing
        if item in ledger.existing
        or item.bucket not in readings[receiver].buckets | ledger.deleted_buckets[receiver]
    }
    for region in OTHER if incomplete else ():
        wrong = incomplete & copied_buckets(nodes[region][0])
        assert not wrong, f"copied: says {region} of {wrong}, but {receiver} lacks {missing}"
    if missing:
        _check_comparison(ledger, nodes[sender][0], missing)


def _check_comparison(ledger, node, missing):
    mirror = node.rest("GET", "failover").json().get("mirror")
    for row in mirror["differences"] if mirror else ():
        if (row["written_in"], row["state"], row["left"]) == (node.region, "done", 0):
            began_at = datetime.fromisoformat(row["started_at"]).timestamp()
            before = began_at - settings.RS3GW_COMPARE_MARGIN_SECONDS
            overlooked = {item for item in missing if ledger.writes[item].at < before}
            assert not overlooked, f"0 differ: says {node.region} despite {overlooked}"
