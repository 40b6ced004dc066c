"""The sidebar of the admin, and the page "All pages" for what the sidebar leaves out."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import chain

from django.http import HttpRequest, HttpResponse

from cluster.services import join_tokens
from replication.log.status import failures
from rs3gw.alerts import selectors as alerts
from rs3gw.common.web.pages import page, respond
from rs3gw.console.page_catalog import ALL_PAGES, CHAPTERS, all_pages, url_of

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

    page: str
    icon: str
    subpages: tuple[str, ...] = ()
    is_quiet: bool = False


# With the quiet sections, this just fits a window of 768 px. Other pages go under "All pages".
SECTIONS = {
    "": (
        Section("admin:index", "overview", ("admin:pause",)),
        Section(
            "admin:buckets",
            "bucket",
            (
                "admin:minio",
                "admin:storage_bucket_changelist",
                "admin:storage_objectversion_changelist",
                "admin:storage_multipartupload_changelist",
            ),
        ),
        Section(
            "admin:access",
            "key",
            (
                "admin:s3_s3user_changelist",
                "admin:s3_accesskey_changelist",
                "admin:s3_s3group_changelist",
                "admin:s3_s3policy_changelist",
            ),
        ),
        Section("admin:usage", "history"),
    ),
    "Replication": (
        Section("admin:mirrors", "copy", ("admin:held-changes",)),
        Section("admin:replication_bucketreplicationconfig_changelist", "rule"),
        Section("admin:failover", "outage"),
        Section("admin:events", "event"),
        Section(DECISIONS["conflictrecord"], "conflict"),
        Section(DECISIONS["deletehold"], "held", is_quiet=True),
        Section(DECISIONS["quarantinedversion"], "quarantine", is_quiet=True),
        Section("admin:trace", "trace"),
    ),
    "Operation": (
        Section("admin:replication_replicationregion_changelist", "region"),
        Section(
            "admin:nodes",
            "node",
            (
                "admin:disks",
                "admin:backups",
                "admin:backup-schedule",
                "admin:outage",
                "admin:cluster_node_changelist",
                "admin:cluster_nodetransition_changelist",
                "admin:cluster_peerview_changelist",
                "admin:cluster_jointoken_changelist",
                "admin:cluster_removednode_changelist",
            ),
        ),
        Section("admin:work", "work"),
        Section("admin:alerts", "alert"),
        Section(
            "admin:auth_user_changelist",
            "people",
            (
                "admin:teams",
                "admin:people_apitoken_changelist",
                "mfa_index",
                "admin:password_change",
            ),
        ),
        Section(
            "admin:audit_auditentry_changelist",
            "audit",
            ("admin:replication_registerrevision_changelist",),
        ),
        Section(ALL_PAGES.name, "menu", tuple(each.name for each in all_pages())),
    ),
}
MEMBER_SECTIONS = (
    ("Buckets", "admin:buckets", "bucket"),
    ("Keys", "admin:my-keys", "key"),
    ("Usage", "admin:usage", "history"),
    ("Teams", "admin:teams", "people"),
    ("Your login", "mfa_index", "audit"),
)
_PAGES = {each.name: each for each in all_pages()}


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
        items = []
        for one in members:
            target, count = _PAGES[one.page], waiting.get(one.page, 0)
            is_shown = not one.is_quiet or one is current or count
            if is_shown and target.is_offered(has_perm):
                items.append(
                    SidebarItem(
                        target.label, target.url, one.icon, one is current, _badge_text(count)
                    )
                )
        if items:
            column.append(SidebarGroup(title, tuple(items)))
    return column


def member_sidebar(path: str) -> list[SidebarGroup]:
    items = (
        SidebarItem(label, url, icon, is_current=path.startswith(url))
        for label, name, icon in MEMBER_SECTIONS
        if (url := url_of(name))
    )
    return [SidebarGroup("", tuple(items))]


def _badge_text(waiting: int) -> str:
    return f"{COUNT_MAX}+" if waiting > COUNT_MAX else str(waiting or "")


def _current_section(path: str) -> Section | None:
    """Return the section of a path: the first one with the longest matching URL."""
    index = url_of("admin:index")
    best, length = None, 0
    for section in chain.from_iterable(SECTIONS.values()):
        for url in filter(None, map(url_of, (section.page, *section.subpages))):
            is_there = path == url if url == index else path.startswith(url)
            if is_there and len(url) > length:
                best, length = section, len(url)
    return best


@page("inner/", "inner")
def all_pages_page(request: HttpRequest) -> HttpResponse:
    chapters = {
        title: [each for each in pages if each.is_offered(request.user.has_perm)]
        for title, pages in CHAPTERS.items()
    }
    return respond(request, "console/inner.html", {"title": ALL_PAGES.label, "chapters": chapters})
