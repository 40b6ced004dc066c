"""The items of the checklist and their state, for the overview and the REST API."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from django.conf import settings

from replication.log.errors import ControlError
from replication.regions.sync_status.remote_copies import RemoteCopies
from rs3gw.common.crypto import named_keys
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Condition, Finding
from rs3gw.console.checklist import dismissed_items, readiness
from rs3gw.people.core.roles import ADMIN_ONLY

PERMISSION = ADMIN_ONLY


@dataclass(frozen=True, slots=True)
class _Goal:
    title: str
    task: str
    check: Callable[[RemoteCopies], readiness.Remedy | None]
    button: Button | None = None
    applies: Callable[[], bool] = lambda: True
    # While one of these holds, the goal is set up but not met.
    undone_by: Sequence[Condition] = ()
    # The page or section of the manual that says how to meet the goal.
    manual: str = field(kw_only=True)


_GOALS = {
    "protection": _Goal(
        "Objects survive the loss of a disk",
        "Protect the objects against a dead disk",
        lambda _: readiness.protection(),
        Button("Open protection", "admin:protection"),
        applies=readiness.needs_protection,
        manual="docs/guide/protection.md",
    ),
    "tls": _Goal(
        "Clients connect with TLS",
        "Turn on TLS for clients",
        lambda _: readiness.client_tls(),
        manual="docs/guide/proxy.md",
    ),
    "cluster_tls": _Goal(
        "Nodes and regions talk with TLS",
        "Turn on TLS between nodes",
        lambda _: readiness.cluster_tls(),
        manual="docs/reference/security.md#tls-between-nodes-and-sites",
    ),
    "durability": _Goal(
        "A write survives the loss of a node",
        "Keep each write on two nodes",
        lambda _: readiness.durability(),
        Button("Show durability", "admin:nodes"),
        undone_by=[declared.PLACEMENT_BROKEN, declared.REBUILD_WITHHELD],
        manual="docs/reference/reliability.md#write-modes",
    ),
    "second_site": _Goal(
        "A second region has every bucket",
        "Keep a copy in a second region",
        readiness.second_site,
        Button("Set up a mirror", "admin:mirrors"),
        undone_by=[
            declared.NODE_UNCONFIRMED,
            declared.REGION_LOST,
            declared.REGION_PAUSED,
            declared.RULES_PAUSED,
            declared.LINK_PAUSED,
            declared.LINK_HELD,
            declared.LEFT_ALONE,
            declared.PARKED,
            declared.TARGET_MISSED,
            declared.DATA_DIFFERS,
            declared.MIRROR_FORGOTTEN,
        ],
        manual="docs/guide/two-sites.md#the-second-site",
    ),
    "backup": _Goal(
        "Backups run on a schedule",
        "Schedule backups",
        lambda _: readiness.backup(),
        Button("Open backups", "admin:backups"),
        undone_by=[declared.NODE_UNCONFIRMED],
        manual="docs/guide/backups.md#schedule-them",
    ),
    "alerts": _Goal(
        "Alerts reach somebody from each region",
        "Send alerts to somebody",
        lambda _: readiness.alerts(),
        Button("Open alerts", "admin:alerts"),
        undone_by=[declared.NODE_UNCONFIRMED],
        manual="docs/alerts.md#channels",
    ),
    "second_factor": _Goal(
        "Admins use a second factor",
        "Add a second factor",
        lambda _: readiness.second_factor(),
        Button("Protect your login", "mfa_index"),
        manual="docs/guide/users.md#second-factor-and-single-sign-on",
    ),
    "sign_on_lapse": _Goal(
        "People who leave the provider lose their access",
        "Let unused access lapse",
        lambda _: readiness.sign_on_lapse(),
        applies=lambda: bool(settings.RS3GW_OIDC_ISSUER),
        manual="docs/reference/ending-access.md#single-sign-on",
    ),
    "encryption_keys": _Goal(
        "This region can use every encryption key",
        "Make every encryption key usable",
        lambda _: readiness.encryption_keys(),
        Button("Show keys", "admin:encryption-keys"),
        applies=named_keys.exist,
        undone_by=[declared.ENCRYPTION_KEYS_UNUSABLE],
        manual="docs/reference/encryption-keys.md",
    ),
    "drill": _Goal(
        "A fail-over drill has passed",
        "Run a fail-over drill",
        lambda _: readiness.drill(),
        Button("Open drills", "admin:failover"),
        manual="docs/guide/fail-over.md#practise-it",
    ),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ChecklistItem:
    """Something that a region in production should have."""

    id: str
    title: str
    is_done: bool
    is_dismissed: bool
    dismissed_by: str
    advice: str
    command: str
    # A released field of the REST API. No item has a note.
    note: str = ""

    @property
    def is_open(self) -> bool:
        return not (self.is_done or self.is_dismissed)

    @property
    def task(self) -> str:
        return _GOALS[self.id].task

    @property
    def button(self) -> Button | None:
        return _GOALS[self.id].button

    @property
    def manual(self) -> str:
        return _GOALS[self.id].manual


@dataclass(frozen=True, slots=True, kw_only=True)
class Checklist:
    """Whether this region is ready for production."""

    is_ready: bool
    summary: str
    items: Sequence[ChecklistItem]


def current(copies: RemoteCopies, findings: Sequence[Finding] = ()) -> Checklist:
    dismissed, items = dismissed_items.DISMISSED.read_all(), []
    for item_id, goal in _GOALS.items():
        if not goal.applies():
            continue
        remedy = goal.check(copies) or readiness.first_finding(findings, goal.undone_by)
        dismissal = dismissed.get(item_id)
        items.append(
            ChecklistItem(
                id=item_id,
                title=goal.title,
                is_done=remedy is None,
                is_dismissed=dismissal is not None,
                dismissed_by=dismissal["dismissed_by"] if dismissal else "",
                advice=remedy.advice if remedy else "",
                command=remedy.command if remedy else "",
            )
        )
    summary = f"{sum(item.is_done for item in items)} of {len(items)} done"
    if count := sum(item.is_dismissed and not item.is_done for item in items):
        summary += f", {count} dismissed"
    return Checklist(is_ready=not any(item.is_open for item in items), summary=summary, items=items)


def set_dismissed(item_id: str, *, is_dismissed: bool, author: str) -> None:
    """Dismiss an item for the whole region, or bring it back."""
    if item_id not in _GOALS:
        raise ControlError(f"The checklist has no such item. Choose from {', '.join(_GOALS)}.")
    dismissed_items.save(item_id, is_dismissed=is_dismissed, author=author)
