"""Gives up what a rule has not delivered, for a person who has seen how much that is."""

from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_writes
from replication.regions.sync_status import rule_statuses
from rs3gw.common.units import format_bytes

# Clients go on writing while the person decides.
GROWTH_MAX = 2


def give_up(rule: BucketReplicationConfig, *, seen_objects: int, author: str) -> None:
    """Make a rule skip all that exists now.

    Raises:
        ControlError: Far more waits than the person has seen, or the rule belongs to a mirror.
    """
    status = rule_statuses.of_rule(rule.to_rule())
    if status.objects > GROWTH_MAX * seen_objects:
        raise ControlError(
            f"The backlog of {rule.name} is now {status.objects:,} objects and changes, "
            f"{format_bytes(status.size_bytes)}, and not {seen_objects:,}. Nothing was given up. "
            "Look at it again."
        )
    rule_writes.give_up_backlog(rule, author=author)
