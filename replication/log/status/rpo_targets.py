"""RPO targets: finds rules for which a change has waited too long."""

from dataclasses import dataclass

from django.db.models import Min, QuerySet

from replication.log.status import node_backlog
from replication.models import BucketReplicationConfig
from rs3gw.common.prepared_query import prepared_for_arguments


@dataclass(frozen=True, slots=True)
class MissedTarget:
    """A rule for which a change has waited too long on this node."""

    rule: str
    target_seconds: int
    waiting_seconds: float


def missed_targets() -> list[MissedTarget]:
    """Return the rules that miss their target now, the worst first."""
    rules = _rules_with_targets()
    if not rules:
        return []
    unsent = node_backlog.by_rule()
    waits = (MissedTarget(name, target, unsent[name].seconds) for name, target in rules)
    late = [one for one in waits if one.waiting_seconds > one.target_seconds]
    return sorted(late, key=lambda rule: rule.target_seconds - rule.waiting_seconds)


@prepared_for_arguments
def _rules_with_targets() -> QuerySet[BucketReplicationConfig, tuple[str, int]]:
    wanted = BucketReplicationConfig.in_effect.filter(is_enabled=True, rpo_seconds__gt=0)
    return wanted.values_list("name", "rpo_seconds")


def strictest_by_region() -> dict[str, int]:
    """Return the strictest target of the rules to each region, in seconds."""
    return dict(_least_targets())


@prepared_for_arguments
def _least_targets() -> QuerySet[BucketReplicationConfig, tuple[str, int]]:
    wanted = BucketReplicationConfig.in_effect.filter(is_enabled=True, rpo_seconds__gt=0)
    by_region = wanted.values("region__name").annotate(least=Min("rpo_seconds"))
    return by_region.values_list("region__name", "least")
