"""Keeps the site that a restore has replaced out of the membership table.

The restore removes the members that its backup knows. Any other is removed when its record arrives.
"""

from collections.abc import Sequence

from cluster import selectors
from cluster.core.former_writers import is_former
from cluster.core.membership import MemberRecord, Status
from cluster.core.removed_nodes import BY_RESTORE, Removal, Removals
from cluster.services import hooks, member_table, removal


def merge_records(sender: str, records: Sequence[MemberRecord]) -> bool:
    """Merge a peer's records; return False, and take none, if it is a former member."""
    if any(refuse_if_former(one) for one in records if one.node_id == sender):
        return False
    own_id = selectors.self_info().node_id
    # This node must correct any record of its name.
    kept = [one for one in records if not _remove_if_former(one) or one.node_id == own_id]
    member_table.merge_peer_records(kept)
    return True


def refuse_if_former(sender: MemberRecord) -> bool:
    """Remove and report a running node if it is a former member; return whether it is."""
    found = _remove_if_former(sender)
    if found is not None:
        hooks.meet_removed_node(found)
    return found is not None


def _remove_if_former(record: MemberRecord) -> Removal | None:
    if not selectors.snapshot().removals.restored_ms:
        return None
    snapshot, name, actor = selectors.read_fresh_snapshot(), record.node_id, record.facts.actor
    removals, known = snapshot.removals, snapshot.table.get(name)
    if not is_former(record, snapshot.table, removals):
        return None
    found = removals.find(name, actor) or Removal(
        node_id=name,
        actor=actor,
        epoch=removals.epoch + 1,
        removed_by=BY_RESTORE,
        at_ms=removals.restored_ms,
    )
    removal.merge_removals(Removals([found]))
    has_namesake = known is not None and known.status != Status.LEFT and known.facts.actor != actor
    if not has_namesake and name != snapshot.own.node_id:
        left = member_table.as_removed(record, is_forced=True)
        member_table.merge_peer_records([record if record.status == Status.LEFT else left])
    return found
