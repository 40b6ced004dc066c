"""The menu of the admin, the tabs of its sections, and the pages that list other pages."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from django.http import HttpRequest, HttpResponse

from cluster.services import join_tokens
from replication.log.status import failures
from replication.regions.standby import held_changes
from rs3gw.alerts import selectors as alerts
from rs3gw.common.web.pages import page, respond
from rs3gw.console.manual import manual_files
from rs3gw.console.page_catalog import (
    ALL_PAGES,
    CHAPTERS,
    DIAGNOSIS,
    DIAGNOSIS_CHAPTERS,
    Page,
    all_pages,
    manual_sections,
    url_of,
)

COUNT_MAX = 99
# Pages that show a count of pending decisions, by model name.
DECISIONS = {
    "conflictrecord": "admin:storage_conflictrecord_changelist",
    "deletehold": "admin:replication_deletehold_changelist",
    "quarantinedversion": "admin:replication_quarantinedversion_changelist",
}
# These have a tab only while something waits there, or while they are open.
RARE_TABS = (DECISIONS["deletehold"], "admin:held-changes", DECISIONS["quarantinedversion"])


@dataclass(frozen=True, slots=True)
class Link:
    """An entry of the menu, or a tab; `waiting` counts the pending decisions behind it."""

    label: str
    url: str
    is_current: bool
    waiting: str = ""
    icon: str = ""


@dataclass(frozen=True, slots=True)
class Menu:
    entries: Sequence[Link] = ()
    tabs: Sequence[Link] = ()

    @property
    def parent(self) -> Link | None:
        """Return where breadcrumbs and "Cancel" lead: the current tab, or else entry."""
        return next((one for one in (*self.tabs, *self.entries) if one.is_current), None)


@dataclass(frozen=True, slots=True)
class Section:
    """An entry of the menu. It opens its first tab, and is highlighted on `subpages` too."""

    label: str
    icon: str
    tabs: tuple[str, ...]
    subpages: tuple[str, ...] = ()


# At most ten. A new page becomes a tab of one of them, or is listed under "Diagnosis".
SECTIONS = (
    Section("Overview", "overview", ("admin:index",), ("admin:pause",)),
    Section(
        "Buckets",
        "bucket",
        (
            "admin:buckets",
            "admin:usage",
            "admin:notifications",
            "admin:replication_storageclass_changelist",
        ),
        ("admin:minio", "admin:storage_bucket_add"),
    ),
    Section(
        "Access",
        "key",
        (
            "admin:access",
            "admin:s3_s3group_changelist",
            "admin:s3_s3policy_changelist",
            "admin:access-sessions",
            "admin:encryption-keys",
            "admin:audit_auditentry_changelist",
        ),
        ("admin:s3_s3user_changelist", "admin:s3_accesskey_changelist"),
    ),
    Section(
        "Teams and people",
        "people",
        ("admin:teams", "admin:auth_user_changelist", "admin:people_apitoken_changelist"),
        ("mfa_index", "admin:password_change"),
    ),
    Section(
        "Replication",
        "region",
        (
            "admin:mirrors",
            "admin:replication_bucketreplicationconfig_changelist",
            "admin:replication_replicationregion_changelist",
            "admin:replication_peerlink_changelist",
            "admin:replication_bandwidthlimit_changelist",
            "admin:failover",
            "admin:events",
            DECISIONS["conflictrecord"],
            "admin:replication_replicationgrant_changelist",
            *RARE_TABS,
        ),
        (
            "admin:instances",
            "admin:refusals",
            "admin:choose-delete-undo",
            "admin:undelivered",
            "admin:give-up-backlog",
        ),
    ),
    Section(
        "Nodes",
        "node",
        (
            "admin:nodes",
            "admin:protection",
            "admin:work",
            "admin:cluster_jointoken_changelist",
            "admin:settings",
        ),
    ),
    Section("Disks", "disk", ("admin:disks",), ("admin:unknown_files",)),
    Section("Backups", "history", ("admin:backups",), ("admin:confirmation", "admin:rehearsal")),
    Section("Alerts", "alert", ("admin:alerts",)),
    Section(
        DIAGNOSIS.label,
        "trace",
        (DIAGNOSIS.name,),
        tuple(each.name for pages in DIAGNOSIS_CHAPTERS.values() for each in pages),
    ),
)
MEMBER_SECTIONS = (
    ("Buckets", "admin:buckets", "bucket"),
    ("Keys", "admin:my-keys", "key"),
    ("Usage", "admin:usage", "history"),
    ("Teams", "admin:teams", "people"),
    ("Your login", "mfa_index", "audit"),
)
_PAGES = {each.name: each for each in all_pages()}
_MANUAL_SECTIONS = manual_sections()


def pending_decision_counts() -> dict[str, int]:
    """Return the number of pending decisions, by admin page."""
    undecided = failures.pending_decision_counts()
    return {
        "admin:alerts": alerts.firing_count(),
        "admin:nodes": join_tokens.waiting_count(),
        "admin:held-changes": len(held_changes.awaiting_approval()),
        **{page: undecided.get(model, 0) for model, page in DECISIONS.items()},
    }


def staff_menu(path: str, waiting: Mapping[str, int], has_perm: Callable[[str], bool]) -> Menu:
    """Return the menu for a path. `waiting` is what `pending_decision_counts` returns."""
    offered = {
        section: names
        for section in SECTIONS
        if (names := [name for name in section.tabs if _PAGES[name].is_offered(has_perm)])
    }
    by_page = {name: one for one, names in offered.items() for name in (*names, *one.subpages)}
    current = _closest_page(path, by_page)
    entries = [
        Link(
            section.label,
            url_of(names[0]),
            section is by_page.get(current),
            _badge_text(sum(waiting.get(name, 0) for name in names)),
            section.icon,
        )
        for section, names in offered.items()
    ]
    tabs = [
        Link(_PAGES[name].label, url_of(name), name == current, _badge_text(waiting.get(name, 0)))
        for name in (offered[by_page[current]] if current else ())
        if name not in RARE_TABS or name == current or waiting.get(name)
    ]
    return Menu(entries, tabs if len(tabs) > 1 else ())


def member_menu(path: str) -> Menu:
    return Menu(
        [
            Link(label, url, path.startswith(url), icon=icon)
            for label, name, icon in MEMBER_SECTIONS
            if (url := url_of(name))
        ]
    )


def manual_section_for(path: str) -> str:
    """Return the page or section of the manual that "Help" opens on the admin's page at `path`.

    A page without a section of its own gets the section of the closest page above it.
    """
    return _MANUAL_SECTIONS.get(_closest_page(path, _MANUAL_SECTIONS), manual_files.INDEX)


def _badge_text(waiting: int) -> str:
    return f"{COUNT_MAX}+" if waiting > COUNT_MAX else str(waiting or "")


def _closest_page(path: str, names: Iterable[str]) -> str:
    """Return the page with the longest URL that the path begins with, or "" if there is none."""
    index = url_of("admin:index")
    above = [
        name
        for name in names
        if (url := url_of(name)) and (path == url if url == index else path.startswith(url))
    ]
    return max(above, key=lambda name: len(url_of(name)), default="")


@page("inner/", "inner")
def all_pages_page(request: HttpRequest) -> HttpResponse:
    return _list_of_pages(request, ALL_PAGES.label, CHAPTERS | DIAGNOSIS_CHAPTERS)


@page("diagnosis/", "diagnosis")
def diagnosis_page(request: HttpRequest) -> HttpResponse:
    return _list_of_pages(request, DIAGNOSIS.label, DIAGNOSIS_CHAPTERS)


def _list_of_pages(
    request: HttpRequest, title: str, chapters: Mapping[str, Sequence[Page]]
) -> HttpResponse:
    """Render a page of links, by chapter, to those pages that the user may open."""
    offered = {
        heading: [each for each in pages if each.is_offered(request.user.has_perm)]
        for heading, pages in chapters.items()
    }
    return respond(request, "console/inner.html", {"title": title, "chapters": offered})
