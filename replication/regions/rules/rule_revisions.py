"""The revisions of a rule: lists them, restores one, and refuses edits of an outdated one."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from replication.core.rules import ExistingCopies, OnDeselect, Rule
from replication.log import bucket_owners
from replication.log.errors import ControlError, StaleEdit
from replication.log.registers import Write
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.agreed import definitions, rule_owners
from replication.regions.core.definition_values import RuleValue
from replication.regions.rules.core.rule_wording import (
    SINCE,
    Change,
    option_changes,
    options_etag,
    options_from_register,
)
from replication.regions.rules.rule_writes import save_rule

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
    """Return a rule's revisions, the newest first; `rule.region` must be loaded."""
    rows = _revisions_of(rule, limit=SHOWN_MAX + 1)
    current = options_from_row(rule)
    revisions: list[RuleRevision] = []
    has_current = False
    for index, row in enumerate(rows[:SHOWN_MAX]):
        before = next((older for older in rows[index + 1 :] if older.is_winner), None)
        content = options_from_register(rule.name, row.json or {})
        is_current = not has_current and row.is_winner and content == current
        has_current |= is_current
        edits: tuple[Change, ...] = ()
        if before is not None and not before.is_deleted and not row.is_deleted:
            edits = option_changes(options_from_register(rule.name, before.json or {}), content)
        revisions.append(
            RuleRevision(
                name=f"{row.actor}.{row.seq}",
                created_at=row.arrived_at,
                author=row.author,
                is_current=is_current,
                is_lost=not row.is_winner,
                is_deleted=row.is_deleted,
                changes=edits,
            )
        )
    return revisions


def options_from_row(row: BucketReplicationConfig) -> dict[str, Any]:
    """Return a stored rule in the form of `options_from_register`; load `row.region` first."""
    rule = row.to_rule()
    return {**rule.to_json(), "bucket": rule.bucket, "region": rule.region, SINCE: rule.since_hlc}


def _revisions_of(
    rule: BucketReplicationConfig, *, limit: int, **where: int
) -> list[Write[RuleValue]]:
    kind, name = definitions.rule_register(rule.name, rule.home)
    return kind.history(name, order_by=("-hlc", "-actor", "-seq"), limit=limit, **where)


def restore_rule(
    rule: BucketReplicationConfig,
    revision: str,
    *,
    left: OnDeselect | None = None,
    existing_copies: ExistingCopies | None = None,
    author: str,
) -> BucketReplicationConfig:
    """Save an earlier revision as the newest one; the choices and errors are as in `save_rule`.

    An option that is newer than the revision keeps its present value.
    """
    actor, _, seq = revision.partition(".")
    is_name = actor.isdecimal() and seq.isdecimal() and len(revision) <= 40
    found = _revisions_of(rule, limit=1, actor=int(actor), seq=int(seq)) if is_name else []
    value = found[0].value if found else None
    if value is None:
        raise ControlError(f"{rule.name} has no revision {revision[:80]!r}.")
    content = options_from_register(rule.name, value)
    region = ReplicationRegion.objects.filter(name=content["region"]).first()
    if region is None:
        raise ControlError(
            f"The destination region of that revision, {content['region']}, no longer exists."
        )
    _refuse_other_owner(rule, value)
    options = Rule.from_json(rule.name, content).options()
    # A revision without `limit_per_node` still says what its limit means.
    named = {*value, "limit_per_node"}
    return save_rule(
        name=rule.name,
        bucket=content["bucket"],
        region=region,
        copies_existing=not content[SINCE],
        left=left,
        existing_copies=existing_copies,
        author=author,
        **{name: option for name, option in options.items() if name in named},
    )


def _refuse_other_owner(rule: BucketReplicationConfig, revision: RuleValue) -> None:
    """Refuse a revision that would send one account's objects where another one sent its own."""
    bucket = revision["bucket"]
    owner = rule_owners.owner_from_register(rule.name, rule.home, revision)
    future_owner = rule.owner if bucket == rule.bucket else bucket_owners.current_owner(bucket)
    if owner and owner != future_owner:
        raise ControlError(
            f"That revision was made for the bucket {bucket} of {owner}, which was deleted. Edit "
            "the rule instead."
        )


class StaleRule(StaleEdit):
    """A rule was changed since somebody opened it.

    Attributes:
        last: The revision that is in effect; None if unknown.
        seen: The content that the user opened; None if that revision is gone.
        stored: The rule's content now.
    """

    def __init__(
        self,
        name: str,
        last: Write[RuleValue] | None,
        seen: Mapping[str, Any] | None,
        stored: Mapping[str, Any],
    ) -> None:
        self.last, self.seen, self.stored = last, seen, stored
        super().__init__(
            f"{(last and last.author) or 'Somebody'} changed {name} after you opened it. Nothing "
            "was saved. Compare both versions and save again, or keep the stored rule."
        )


def etag_of_rule(rule: BucketReplicationConfig) -> str:
    return options_etag(options_from_row(rule))


def require_current_etag(name: str, etag: str) -> None:
    """Raise `StaleRule` if a rule no longer has the given ETag; "" skips the check."""
    rule = BucketReplicationConfig.objects.select_related("region").filter(name=name).first()
    if not etag or rule is None or etag_of_rule(rule) == etag:
        return
    rows = _revisions_of(rule, limit=SHOWN_MAX)
    contents = (options_from_register(name, row.json or {}) for row in rows)
    seen = next((content for content in contents if options_etag(content) == etag), None)
    last = next((row for row in rows if row.is_winner), None)
    raise StaleRule(name, last, seen, options_from_row(rule))
