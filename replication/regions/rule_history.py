"""The revisions of a rule: lists them, restores one, and refuses edits of an outdated one."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from replication.core.filters import ReplicationFilter
from replication.core.rules import OPTION_NAMES, Left
from replication.log.errors import ControlError, StaleEdit
from replication.models import BucketReplicationConfig, RegisterRevision, ReplicationRegion
from replication.regions.core.rule_wording import (
    SINCE,
    Change,
    changes,
    content_of,
    content_of_rule,
    mark_of,
)
from replication.regions.core.shared_settings import Share, place_of
from replication.regions.region_writes import save_rule

SHOWN_MAX = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleRevision:
    """One revision of a rule.

    Attributes:
        name: `actor.seq` of the write, the same on every node.
        created_at: When this node received it.
        is_lost: A concurrent change won against it.
    """

    name: str
    created_at: datetime
    author: str
    is_current: bool
    is_lost: bool
    is_deleted: bool
    changes: tuple[Change, ...]


def rule_revisions(rule: BucketReplicationConfig) -> list[RuleRevision]:
    """Return the states that a rule had, the newest first; `rule.region` must be loaded."""
    rows = list(_revisions_of(rule)[: SHOWN_MAX + 1])
    now = content_of_rule(rule.to_rule())
    found = []
    has_current = False
    for place, row in enumerate(rows[:SHOWN_MAX]):
        before = next((r for r in rows[place + 1 :] if r.is_winner), None)
        content = content_of(row.value or {})
        is_current = not has_current and row.is_winner and content == now
        has_current |= is_current
        found.append(
            RuleRevision(
                name=_name_of(row),
                created_at=row.created_at,
                author=row.author,
                is_current=is_current,
                is_lost=not row.is_winner,
                is_deleted=row.is_deleted,
                changes=()
                if row.is_deleted or before is None or before.is_deleted
                else changes(content_of(before.value or {}), content),
            )
        )
    return found


def _revisions_of(rule: BucketReplicationConfig) -> Any:
    scope, name = place_of(Share.RULES, rule.name, rule.home)
    found = RegisterRevision.objects.filter(register__scope=scope, register__name=name)
    return found.order_by("-hlc", "-actor", "-seq")


def _name_of(row: RegisterRevision) -> str:
    return f"{row.actor}.{row.seq}"


def restore_rule(
    rule: BucketReplicationConfig, revision: str, *, left: Left | None = None, author: str
) -> BucketReplicationConfig:
    """Save an earlier revision as the newest one; `left` and errors are as in `save_rule`."""
    actor, _, seq = revision.partition(".")
    is_name = actor.isdecimal() and seq.isdecimal() and len(revision) <= 40
    rows = _revisions_of(rule).filter(is_deleted=False)
    row = rows.filter(actor=int(actor), seq=int(seq)).first() if is_name else None
    if row is None:
        raise ControlError(f"{rule.name} never had the state {revision[:80]!r}.")
    content = content_of(row.value or {})
    region = ReplicationRegion.objects.filter(name=content["region"]).first()
    if region is None:
        raise ControlError(f"The region {content['region']} that it led to is gone.")
    options: Any = {name: content[name] for name in OPTION_NAMES}
    options |= {
        "filter": ReplicationFilter.from_json(content["filter"]),
        "transforms": tuple(content["transforms"]),
        "schedule": tuple(content["schedule"]),
    }
    return save_rule(
        name=rule.name,
        bucket=content["bucket"],
        region=region,
        copies_existing=not content[SINCE],
        left=left,
        author=author,
        **options,
    )


class StaleRule(StaleEdit):
    """A rule was changed since somebody opened it.

    Attributes:
        author: Who changed it last.
        changed_at: When; None when that is not known.
        seen: The content that was opened; None when it is not known any more.
        stored: The content that the rule has.
    """

    def __init__(
        self,
        name: str,
        last: RegisterRevision | None,
        seen: Mapping[str, Any] | None,
        stored: Mapping[str, Any],
    ) -> None:
        self.author = "" if last is None else last.author
        self.changed_at = None if last is None else last.created_at
        self.seen, self.stored = seen, stored
        who = self.author or "Somebody"
        super().__init__(
            f"{who} changed {name} after it was opened here. Nothing was saved. Compare both and "
            "save again, or take the stored rule."
        )


def mark_of_rule(rule: BucketReplicationConfig) -> str:
    """Return a hash of a rule's content; `rule.region` must be loaded."""
    return mark_of(content_of_rule(rule.to_rule()))


def refuse_stale(name: str, mark: str) -> None:
    """Raise `StaleRule` if a rule no longer has the given hash; "" skips the check."""
    rule = BucketReplicationConfig.objects.select_related("region").filter(name=name).first()
    if not mark or rule is None or mark_of_rule(rule) == mark:
        return
    rows = list(_revisions_of(rule)[:SHOWN_MAX])
    contents = (content_of(row.value or {}) for row in rows)
    seen = next((content for content in contents if mark_of(content) == mark), None)
    last = next((row for row in rows if row.is_winner), None)
    raise StaleRule(name, last, seen, content_of_rule(rule.to_rule()))
