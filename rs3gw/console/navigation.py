"""The left column of the admin, and the page "Inner workings" with lists that are seldom needed."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from django.http import HttpRequest, HttpResponse
from django.urls import NoReverseMatch, reverse

from cluster.services import tokens
from replication.log import failures
from rs3gw.alerts import selectors as alerts
from rs3gw.common.pages import page, respond

COUNT_MAX = 99
# Sections that count what waits for a decision there, by the name of the model.
DECISIONS = {
    "conflictrecord": "admin:storage_conflictrecord_changelist",
    "deletehold": "admin:replication_deletehold_changelist",
    "quarantinedversion": "admin:replication_quarantinedversion_changelist",
}


@dataclass(frozen=True, slots=True)
class Item:
    """A link of the left column; `waiting` counts what needs a decision there."""

    label: str
    url: str
    icon: str
    is_current: bool
    waiting: str = ""


@dataclass(frozen=True, slots=True)
class Group:
    title: str
    items: tuple[Item, ...]


@dataclass(frozen=True, slots=True)
class Entry:
    """A section of the left column.

    Attributes:
        others: Pages that belong to the section too.
        is_quiet: Whether it appears only while something waits there, or while it is open.
        right: Permission that a user needs to see it; "" for none.
    """

    label: str
    page: str
    icon: str
    others: tuple[str, ...] = ()
    is_quiet: bool = False
    right: str = ""


@dataclass(frozen=True, slots=True)
class InnerList:
    """A list that shows how the product works inside."""

    label: str
    model: str
    meaning: str

    @property
    def page(self) -> str:
        return f"admin:{self.model}_changelist"


INNER_LISTS = {
    "Replication": (
        InnerList(
            "Lanes",
            "replication_lane",
            "One for each destination, with its progress. You can pause and resume them.",
        ),
        InnerList(
            "Links",
            "replication_peerlink",
            "Whether this node sends to a destination, and why not. Force it on or off.",
        ),
        InnerList(
            "Event log",
            "replication_replicationeventrecord",
            "Every change that this node has written, until all other nodes have it.",
        ),
        InnerList(
            "Deliveries",
            "replication_delivery",
            "Changes that did not arrive at once, with the next attempt or the reason.",
        ),
        InnerList(
            "Jobs between regions",
            "replication_copyjob",
            "Copies of whole buckets, and of changes that a region missed while it was down.",
        ),
    ),
    "Repair": (
        InnerList(
            "Comparisons",
            "replication_comparison",
            "Differences between this node's index and another one's, and what was repaired.",
        ),
        InnerList(
            "Evictions",
            "replication_eviction",
            "Nodes that were down for so long that changes are no longer kept for them.",
        ),
        InnerList("Leaves", "cluster_leaverun", "Every attempt of this node to leave the cluster."),
        InnerList(
            "Registers",
            "replication_register",
            "Settings, rules, regions and accounts, as all nodes share them.",
        ),
    ),
    "Storage": (
        InnerList(
            "Healing",
            "replication_healingjob",
            "Jobs that find missing copies, rebuild lost ones and check stored data for damage.",
        ),
        InnerList(
            "Objects to fetch or check",
            "replication_healingitem",
            "What the next repair run does, and objects without a readable copy so far.",
        ),
        InnerList(
            "Damaged copies",
            "replication_damagedbody",
            "Damaged files. They were moved to quarantine and fetched again from another node.",
        ),
    ),
    "Waiting for a decision": (
        InnerList(
            "Held deletes",
            "replication_deletehold",
            "Deletes from another region that exceed the safety limit.",
        ),
        InnerList(
            "Quarantine",
            "replication_quarantinedversion",
            "Objects found only on a node that returned after a long downtime.",
        ),
    ),
}

SECTIONS = {
    "": (
        Entry("Overview", "admin:index", "overview", ("admin:pause",)),
        Entry("Trace an object", "admin:trace", "trace"),
    ),
    "Replication": (
        Entry("Rules", "admin:replication_bucketreplicationconfig_changelist", "rule"),
        Entry("Bandwidth", "admin:replication_bandwidthlimit_changelist", "settings"),
        Entry("Events", "admin:events", "event"),
        Entry("Conflicts", DECISIONS["conflictrecord"], "conflict"),
        Entry("Held deletes", DECISIONS["deletehold"], "held", is_quiet=True),
        Entry("Quarantine", DECISIONS["quarantinedversion"], "quarantine", is_quiet=True),
        Entry("Fail-over", "admin:failover", "outage"),
        Entry("Running work", "admin:work", "work"),
    ),
    "Fleet": (
        Entry("Regions", "admin:replication_replicationregion_changelist", "region"),
        Entry(
            "Nodes",
            "admin:nodes",
            "node",
            (
                "admin:outage",
                "admin:cluster_node_changelist",
                "admin:cluster_nodetransition_changelist",
                "admin:cluster_peerview_changelist",
                "admin:cluster_jointoken_changelist",
                "admin:cluster_removednode_changelist",
            ),
        ),
    ),
    "Storage": (
        Entry(
            "Buckets",
            "admin:buckets",
            "bucket",
            (
                "admin:minio",
                "admin:storage_bucket_changelist",
                "admin:storage_objectversion_changelist",
                "admin:storage_multipartupload_changelist",
            ),
        ),
        Entry("Storage classes", "admin:replication_storageclass_changelist", "region"),
        Entry("Usage", "admin:usage", "history"),
        Entry("Notifications", "admin:notifications", "share"),
        Entry(
            "Access keys",
            "admin:access",
            "key",
            (
                "admin:s3_s3user_changelist",
                "admin:s3_accesskey_changelist",
                "admin:s3_s3group_changelist",
                "admin:s3_s3policy_changelist",
            ),
        ),
    ),
    "Control": (
        Entry("Alerts", "admin:alerts", "alert"),
        Entry(
            "Audit log",
            "admin:audit_auditentry_changelist",
            "audit",
            ("admin:replication_registerrevision_changelist",),
            right="audit.view_auditentry",
        ),
        Entry(
            "People",
            "admin:auth_user_changelist",
            "people",
            ("admin:people_apitoken_changelist", "mfa_index", "admin:password_change"),
            right="auth.view_user",
        ),
        Entry(
            "Settings",
            "admin:settings",
            "settings",
            (),
        ),
        Entry("API", "api-docs", "api"),
        Entry(
            "Inner workings",
            "admin:inner",
            "lane",
            tuple(each.page for lists in INNER_LISTS.values() for each in lists),
        ),
    ),
}


def open_decisions() -> dict[str, int]:
    """Return how much waits for a person, by the page where it is decided."""
    undecided = failures.undecided()
    return {
        "admin:alerts": alerts.firing_count(),
        "admin:nodes": tokens.waiting_count(),
        **{page: undecided.get(model, 0) for model, page in DECISIONS.items()},
    }


def groups(path: str, waiting: Mapping[str, int], has_right: Callable[[str], bool]) -> list[Group]:
    """Return the left column for a path. `waiting` is what `open_decisions` returns."""
    current = _current(path)
    found = []
    for title, entries in SECTIONS.items():
        items = tuple(
            Item(entry.label, url, entry.icon, entry is current, _count(waiting.get(entry.page, 0)))
            for entry in entries
            if (url := address(entry.page))
            and (not entry.right or has_right(entry.right))
            and (not entry.is_quiet or entry is current or waiting.get(entry.page))
        )
        if items:
            found.append(Group(title, items))
    return found


def _count(waiting: int) -> str:
    return f"{COUNT_MAX}+" if waiting > COUNT_MAX else str(waiting or "")


def entries() -> Iterator[Entry]:
    return (entry for section in SECTIONS.values() for entry in section)


def address(page: str) -> str:
    """Return the address of a page, "" if this node does not have it."""
    try:
        return reverse(page)
    except NoReverseMatch:
        return ""


def _current(path: str) -> Entry | None:
    """Return the section of a path: the one with the longest matching address."""
    index = address("admin:index")
    best, length = None, 0
    for entry in entries():
        for url in filter(None, map(address, (entry.page, *entry.others))):
            is_there = path == url if url == index else path.startswith(url)
            if is_there and len(url) > length:
                best, length = entry, len(url)
    return best


@page("inner/", "inner")
def show_inner(request: HttpRequest) -> HttpResponse:
    context = {"title": "Inner workings", "chapters": INNER_LISTS}
    return respond(request, "console/inner.html", context)
