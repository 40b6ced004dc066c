"""The sidebar of the admin, and the page "Inner workings" with lists that are seldom needed."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain

from django.http import HttpRequest, HttpResponse
from django.urls import NoReverseMatch, reverse

from cluster.services import join_tokens
from replication.log.status import failures
from rs3gw.alerts import selectors as alerts
from rs3gw.common.web.pages import page, respond

COUNT_MAX = 99
# Sections that show a count of pending decisions, by model name.
DECISIONS = {
    "conflictrecord": "admin:storage_conflictrecord_changelist",
    "deletehold": "admin:replication_deletehold_changelist",
    "quarantinedversion": "admin:replication_quarantinedversion_changelist",
}


@dataclass(frozen=True, slots=True)
class SidebarItem:
    """A sidebar link; `waiting` counts the pending decisions on its page."""

    label: str
    url: str
    icon: str
    is_current: bool
    waiting: str = ""


@dataclass(frozen=True, slots=True)
class SidebarGroup:
    title: str
    items: tuple[SidebarItem, ...]


@dataclass(frozen=True, slots=True)
class Section:
    """A section of the sidebar.

    It is highlighted on its `subpages` too. One that is `is_quiet` appears only while something
    waits there, or while it is open.
    """

    label: str
    page: str
    icon: str
    subpages: tuple[str, ...] = ()
    is_quiet: bool = False
    permission: str = ""


@dataclass(frozen=True, slots=True)
class InternalList:
    """An admin list of internal state."""

    label: str
    model: str
    meaning: str

    @property
    def page(self) -> str:
        return f"admin:{self.model}_changelist"


INTERNAL_LISTS = {
    "Replication": (
        InternalList(
            "Lanes",
            "replication_lane",
            "One lane for each destination, with its progress. You can pause and resume them.",
        ),
        InternalList(
            "Links",
            "replication_peerlink",
            "Whether this node sends to a destination, and why not. Force it on or off.",
        ),
        InternalList(
            "Event log",
            "replication_replicationeventrecord",
            "Every change that this node has written, until all other nodes have it.",
        ),
        InternalList(
            "Deliveries",
            "replication_delivery",
            "Changes that did not arrive at once, with the next attempt or the reason.",
        ),
        InternalList(
            "Jobs between regions",
            "replication_copyjob",
            "Copies of whole buckets, and of changes that a region missed while it was down.",
        ),
    ),
    "Repair": (
        InternalList(
            "Comparisons",
            "replication_comparison",
            "Differences between this node's index and another node's, and what was repaired.",
        ),
        InternalList(
            "Evictions",
            "replication_eviction",
            "Nodes that were down for so long that changes are no longer kept for them.",
        ),
        InternalList(
            "Leaves", "cluster_leaverun", "Every attempt of this node to leave the cluster."
        ),
        InternalList(
            "Registers",
            "replication_register",
            "Settings, rules, regions and accounts, as all nodes share them.",
        ),
    ),
    "Storage": (
        InternalList(
            "Healing",
            "replication_healingjob",
            "Jobs that find missing copies, rebuild lost ones and check stored data for damage.",
        ),
        InternalList(
            "Objects to fetch or check",
            "replication_healingitem",
            "Work for the next repair run, and objects that have no readable copy yet.",
        ),
        InternalList(
            "Damaged copies",
            "replication_damagedbody",
            "Damaged files. They were moved to quarantine and fetched again from another node.",
        ),
    ),
    "Waiting for a decision": (
        InternalList(
            "Held deletes",
            "replication_deletehold",
            "Deletes from another region that exceed the safety limit.",
        ),
        InternalList(
            "Quarantine",
            "replication_quarantinedversion",
            "Objects found only on a node that returned after a long downtime.",
        ),
    ),
}

SECTIONS = {
    "": (
        Section("Overview", "admin:index", "overview", ("admin:pause",)),
        Section("Trace an object", "admin:trace", "trace"),
    ),
    "Replication": (
        Section("Rules", "admin:replication_bucketreplicationconfig_changelist", "rule"),
        Section("Grants", "admin:replication_replicationgrant_changelist", "key"),
        Section("Bandwidth", "admin:replication_bandwidthlimit_changelist", "settings"),
        Section("Events", "admin:events", "event"),
        Section("Conflicts", DECISIONS["conflictrecord"], "conflict"),
        Section("Held deletes", DECISIONS["deletehold"], "held", is_quiet=True),
        Section("Quarantine", DECISIONS["quarantinedversion"], "quarantine", is_quiet=True),
        Section("Fail-over", "admin:failover", "outage"),
        Section("Running work", "admin:work", "work"),
    ),
    "Fleet": (
        Section("Regions", "admin:replication_replicationregion_changelist", "region"),
        Section(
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
        Section(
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
        Section("Storage classes", "admin:replication_storageclass_changelist", "region"),
        Section("Usage", "admin:usage", "history"),
        Section("Notifications", "admin:notifications", "share"),
        Section(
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
        Section("Alerts", "admin:alerts", "alert"),
        Section(
            "Audit log",
            "admin:audit_auditentry_changelist",
            "audit",
            ("admin:replication_registerrevision_changelist",),
            permission="audit.view_auditentry",
        ),
        Section(
            "People",
            "admin:auth_user_changelist",
            "people",
            ("admin:people_apitoken_changelist", "mfa_index", "admin:password_change"),
            permission="auth.view_user",
        ),
        Section("Background tasks", "admin:tasks", "history", permission="cluster.view_node"),
        Section("Settings", "admin:settings", "settings"),
        Section("API", "api-docs", "api"),
        Section(
            "Inner workings",
            "admin:inner",
            "lane",
            tuple(each.page for lists in INTERNAL_LISTS.values() for each in lists),
        ),
    ),
}


def pending_decision_counts() -> dict[str, int]:
    """Return the number of pending decisions, by admin page."""
    undecided = failures.pending_decision_counts()
    return {
        "admin:alerts": alerts.firing_count(),
        "admin:nodes": join_tokens.waiting_count(),
        **{page: undecided.get(model, 0) for model, page in DECISIONS.items()},
    }


def sidebar_groups(
    path: str, waiting: Mapping[str, int], has_perm: Callable[[str], bool]
) -> list[SidebarGroup]:
    """Return the sidebar for a path. `waiting` is what `pending_decision_counts` returns."""
    current = _current_section(path)
    column = []
    for title, members in SECTIONS.items():
        items = tuple(
            SidebarItem(
                one.label, url, one.icon, one is current, _badge_text(waiting.get(one.page, 0))
            )
            for one in members
            if (url := url_of(one.page))
            and (not one.permission or has_perm(one.permission))
            and (not one.is_quiet or one is current or waiting.get(one.page))
        )
        if items:
            column.append(SidebarGroup(title, items))
    return column


def _badge_text(waiting: int) -> str:
    return f"{COUNT_MAX}+" if waiting > COUNT_MAX else str(waiting or "")


def all_sections() -> Iterator[Section]:
    return chain.from_iterable(SECTIONS.values())


def url_of(page: str) -> str:
    """Return the URL of a page, "" if this node does not have it."""
    try:
        return reverse(page)
    except NoReverseMatch:
        return ""


def _current_section(path: str) -> Section | None:
    """Return the section of a path: the one with the longest matching URL."""
    index = url_of("admin:index")
    best, length = None, 0
    for section in all_sections():
        for url in filter(None, map(url_of, (section.page, *section.subpages))):
            is_there = path == url if url == index else path.startswith(url)
            if is_there and len(url) > length:
                best, length = section, len(url)
    return best


@page("inner/", "inner")
def inner_workings_page(request: HttpRequest) -> HttpResponse:
    context = {"title": "Inner workings", "chapters": INTERNAL_LISTS}
    return respond(request, "console/inner.html", context)
