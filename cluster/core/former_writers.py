"""Tells the members of a restored region from those of the site that it has replaced.

Each member's record says when its cluster was founded. A node takes that from the others when it
becomes a member, and never afterwards. The restore of a region founds the cluster anew.
"""

from collections.abc import Iterable, Mapping

from cluster.core.membership import MemberRecord, Membership, Status
from cluster.core.node import LABEL_COUNTED, LABEL_FOUNDED, SAME_DISK
from cluster.core.removed_nodes import BY_RESTORE, Removals


def founded_ms(labels: Mapping[str, str]) -> int:
    """Return 0 for a node that has not joined yet, or whose cluster is older than the label."""
    text = labels.get(LABEL_FOUNDED, "")
    return int(text) if text.isdecimal() else 0


def founding_for_new_member(records: Iterable[MemberRecord], now_ms: int) -> int:
    known = [one.facts for one in records if one.status != Status.LEFT]
    founders = [one for one in known if one.is_member or LABEL_FOUNDED in one.metadata]
    return max((founded_ms(one.metadata) for one in founders), default=now_ms)


def is_former(record: MemberRecord, table: Membership, removals: Removals) -> bool:
    """Return whether a record describes a member of a site that a restore has replaced."""
    facts, known = record.facts, table.get(record.node_id)
    if removal := removals.find(record.node_id, facts.actor):
        return removal.removed_by.startswith(BY_RESTORE)
    if not facts.actor or (known is not None and known.facts.actor == facts.actor):
        return False
    has_served = facts.is_member or facts.metadata.get(LABEL_COUNTED) == SAME_DISK
    return has_served and founded_ms(facts.metadata) < removals.restored_ms
