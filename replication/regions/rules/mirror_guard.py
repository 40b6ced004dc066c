"""Refuses changes of rules that would make a mirror's copy incomplete."""

from collections.abc import Iterable

from replication.core.rules import Rule
from replication.log import bucket_owners
from replication.log.errors import ControlError
from replication.regions import mirror_terms
from replication.regions.core.mirror_rule_checks import alteration, how_to_leave_out, narrowing


def is_protected(rule: Rule) -> bool:
    """Return whether a mirror still needs a rule."""
    mirror = mirror_terms.active_with(rule.region) if rule.is_mirror else None
    if mirror is None or not mirror.covers(rule.bucket):
        return False
    return not bucket_owners.status_of(rule.bucket, rule.owner).is_lost


def check_edit(former: Rule, rule: Rule) -> None:
    if is_protected(former) and (problem := narrowing(former, rule)):
        raise _refusal(former, f"it cannot {problem}")


def check_siblings(rule: Rule, siblings: Iterable[Rule]) -> None:
    """Refuse a rule that would alter the objects which a mirror copies to the same region."""
    if problem := alteration(rule):
        for sibling in filter(is_protected, siblings):
            raise _refusal(sibling, f"its bucket cannot have a rule to that region that {problem}")


def check_delete(rule: Rule) -> None:
    if is_protected(rule):
        raise _refusal(rule, "it cannot be deleted")


def _refusal(rule: Rule, consequence: str) -> ControlError:
    return ControlError(
        f"The rule {rule.name} belongs to the mirror with {rule.region}, so {consequence}. "
        + how_to_leave_out(rule.bucket, rule.region)
    )
