"""Refuses changes of rules that would make a mirror's copy incomplete."""

from collections.abc import Iterable

from replication.core.rules import Rule
from replication.log import bucket_owners
from replication.log.errors import ControlError
from replication.regions.agreed import mirror_terms
from replication.regions.core.mirror_rule_checks import (
    describe_copy_changes,
    exclusion_hint,
    forbidden_edit_reason,
)


def is_protected(rule: Rule) -> bool:
    """Return whether a mirror still needs a rule."""
    mirror = mirror_terms.active_mirror_with(rule.region) if rule.is_mirror else None
    if mirror is None or not mirror.covers(rule.bucket):
        return False
    return not bucket_owners.ownership_status(rule.bucket, rule.owner).is_lost


def check_edit(former: Rule, rule: Rule) -> None:
    if is_protected(former) and (problem := forbidden_edit_reason(former, rule)):
        raise _mirror_rule_error(former, f"it cannot {problem}")


def check_overlap_with_mirror(rule: Rule, siblings: Iterable[Rule]) -> None:
    """Refuse a rule that would alter the objects which a mirror copies to the same region."""
    if problem := describe_copy_changes(rule):
        for sibling in filter(is_protected, siblings):
            raise _mirror_rule_error(
                sibling, f"its bucket cannot have a rule to that region that {problem}"
            )


def check_delete(rule: Rule) -> None:
    if is_protected(rule):
        raise _mirror_rule_error(rule, "it cannot be deleted")


def _mirror_rule_error(rule: Rule, consequence: str) -> ControlError:
    return ControlError(
        f"The rule {rule.name} belongs to the mirror with {rule.region}, so {consequence}. "
        + exclusion_hint(rule.bucket, rule.region)
    )
