"""The rules that are off only because another region is the main region of their bucket."""

from collections.abc import Mapping, Sequence
from typing import TypedDict

from replication.core.rules import Rule
from replication.log import registers
from replication.models import BucketReplicationConfig
from replication.regions.agreed.bucket_reads import bucket_marks
from rs3gw.common.commit_detection import cached_while_quiet


class StandbyRule(TypedDict):
    """A rule that `is_new` was made for a fail-over, and has not copied anything yet."""

    is_new: bool


STANDBY_RULES = registers.Kind("standby-rule", StandbyRule)


def _read_disabled_by_failover() -> Mapping[str, Sequence[Rule]]:
    """Return the rules by bucket. The new main region still lacks what they left out."""
    names = [name for name, one in STANDBY_RULES.read_all().items() if not one["is_new"]]
    rows = BucketReplicationConfig.in_effect.filter(name__in=names, is_enabled=False)
    rules: dict[str, list[Rule]] = {}
    for row in rows.select_related("region"):
        rules.setdefault(row.bucket, []).append(row.to_rule())
    return rules


disabled_by_failover = cached_while_quiet(_read_disabled_by_failover, marks=bucket_marks)
