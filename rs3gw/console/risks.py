"""Repeats the warnings of other pages as findings on the overview."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from django.conf import settings

from cluster import selectors as cluster
from replication.core.pause import Pause
from replication.models import BucketReplicationConfig
from replication.regions import pauses
from replication.regions.core.failover import DRILL_PREFIX, Phase
from replication.regions.failover import decisions, drills, plan
from replication.repair.healing import report
from rs3gw.alerts import measuring
from rs3gw.common import clock
from rs3gw.common.units import format_bytes
from rs3gw.console import nodes
from rs3gw.console.core.acts import Act, listed
from rs3gw.console.core.facts import LinkFacts
from rs3gw.console.core.findings import Finding, changes
from rs3gw.console.work import Work
from rs3gw.storage import quota_usage

NODES = Act(label="Open nodes", page="admin:nodes")
WORK = Act(label="Open running work", page="admin:work")
QUOTA_LOW, QUOTA_FULL = 0.8, 0.95
NAMES_SHOWN = 5


def risks(links: Sequence[LinkFacts], jobs: Sequence[Work]) -> list[Finding]:
    stuck = [_finding("warn", job.title, job.problem, WORK) for job in jobs if job.problem]
    return [
        *_pauses(links),
        *_failover(),
        *_copies(),
        *_space(),
        *_certificate(),
        *_majority(),
        *stuck,
    ]


def _finding(tone: str, headline: str, detail: str, *acts: Act) -> Finding:
    return Finding(tone=tone, headline=headline, detail=detail, acts=acts)


def _some(names: Sequence[str]) -> str:
    more = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")


def _pauses(links: Sequence[LinkFacts]) -> Iterator[Finding]:
    together: dict[Pause, list[str]] = defaultdict(list)
    for name, pause in pauses.current().items():
        together[pause].append(name)
    right = "replication.change_lane"
    for pause, names in together.items():
        count = sum(k.waiting for k in links if k.kind == "region" and k.destination in names)
        resume, change = " ".join(names), f"?regions={'+'.join(names)}"
        yield _finding(
            "info",
            f"Replication to {_some(names)} is paused: {changes(count)} waiting",
            f"{pause} No change is lost.",
            Act(
                label="Resume", page="admin:resume", field="regions", value=resume, permission=right
            ),
            Act(label="Change the pause", page="admin:pause", query=change, permission=right),
        )
    rules = BucketReplicationConfig.objects.filter(is_enabled=True, is_paused=True)
    if names := list(rules.values_list("name", flat=True)):
        act = listed("Open rules", "replication_bucketreplicationconfig", "?is_paused__exact=1")
        detail = "Their changes wait until somebody resumes them."
        yield _finding("info", f"Paused rules: {_some(names)}", detail, act)


def _failover() -> Iterator[Finding]:
    act = Act(label="Open fail-over", page="admin:failover")
    for region, drill in drills.latest().items():
        if drill.state == drills.FAILED:
            yield _finding("warn", f"The fail-over drill with {region} failed", drill.problem, act)
    for region, known in decisions.by_region().items():
        real = [one for name, one in sorted(known.items()) if not name.startswith(DRILL_PREFIX)]
        if going := [one for one in real if one.is_under_way or one.phase is Phase.SWITCHED]:
            headline = f"The fail-over to {going[0].main} is not finished"
            yield _finding("warn", headline, plan.status_of(going[0], region), act)
        elif held := [one.bucket for one in real if one.main_now == region]:
            detail = f"Their main site is {region}. Reads are still answered here."
            yield _finding("info", f"Writes are held for {_some(held)}", detail, act)


def _copies() -> Iterator[Finding]:
    found = report.summary()
    if lost := found.lost + found.damaged + found.damaged_entries:
        act = listed("Show them", f"replication_{'healingitem' if found.lost else 'damagedbody'}")
        detail = "Start the nodes that are down. If none is, restore the objects from a backup."
        yield _finding("bad", f"Objects without a readable copy: {lost:,}", detail, act)
    if found.violations:
        detail = f"{' '.join(found.violations)} Add a node."
        yield _finding("warn", "Objects have less redundancy than configured", detail, NODES)
    if found.withheld:
        yield _finding("warn", "Lost copies are not being rebuilt", found.withheld, NODES)
    if (missing := found.missing.bodies - found.lost) > 0:
        detail = "It fetches them from other nodes. Until then they have one copy less."
        yield _finding("warn", f"Objects that this node still lacks: {missing:,}", detail, WORK)


def _majority() -> Iterator[Finding]:
    if closed := cluster.closed_because():
        yield _finding("bad", "This node refuses writes", closed, NODES)
    if nodes.majority_tile().tone == "warn":
        tone = "info" if settings.RS3GW_REPLICATION_MODE == "async" else "warn"
        detail = (
            "If another node fails, there is no majority and quorum writes stop. Add or start a "
            "node."
        )
        yield _finding(tone, "No further node may fail", detail, NODES)


def _space() -> Iterator[Finding]:
    for node in cluster.registered():
        if (disk := nodes.disk_of(node)) and disk.is_scarce:
            headline = f"The disk of {node.node_id} is {disk.used_percent} % full"
            detail = f"{format_bytes(disk.free_bytes)} are free. Delete objects, or add a node."
            yield _finding("bad", headline, detail, NODES)
    for one in sorted(quota_usage.all_quotas(), key=lambda one: -one.used_ratio):
        if one.used_ratio >= QUOTA_LOW:
            page = "buckets" if one.kind == "bucket" else "access"
            yield _finding(
                "bad" if one.used_ratio >= QUOTA_FULL else "warn",
                f"The {one.kind} {one.name} uses {int(100 * one.used_ratio)} % of its quota",
                "Writes over the quota are refused. Raise it, or delete objects.",
                Act(label=f"Open {one.kind}s", page=f"admin:{page}"),
            )


def _certificate() -> Iterator[Finding]:
    ends_at = measuring.https_certificate_end()
    if 0 < ends_at < clock.now() + measuring.CERTIFICATE_SECONDS:
        day = clock.from_ms(int(ends_at * 1000))
        detail = f"Clients refuse it after {day:%d %B %Y}. Replace {settings.RS3GW_TLS_CERT}."
        yield _finding("bad", "This node's HTTPS certificate must be renewed", detail)
