"""Stores a new version of the placement map when its inputs have changed.

The map says which members keep which *bodies* (the stored bytes of objects). Its inputs are the
members, their sizes and the replication factor. No node waits for a new version, because each node
derives the same plan from the previous version. Storing the map makes the next change start from
where the bodies are. Only a change of the erasure code waits for the map, because one node has to
decide whether the change fits.
"""

import logging
from dataclasses import replace

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register
from replication.repair.placement import scheme_changes
from rs3gw.bodies import body_holders
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import stored_map, stored_pieces
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.common import cache, clock, process_state

logger = logging.getLogger(__name__)
NAME = "bodies"
PIECES = "pieces"
MAPS = registers.Kind(
    "placement_map", StoredMap, apply=registers.invalidate_cache, keeps=stored_map.outranks
)
_read = cache.cached_until_changed(MAPS.read)
_smaller_since: dict[str, float] = process_state.resettable({})


def stored() -> StoredMap | None:
    return _read(NAME)


def stored_piece_map() -> StoredMap | None:
    return _read(PIECES)


def store_if_changed() -> bool:
    """Store the map if that is this node's turn; return whether time alone may change it."""
    snapshot = cluster.read_fresh_snapshot()
    active = [node for node in snapshot.routable if node.lifecycle == Lifecycle.ACTIVE]
    if not active or not active[0].is_self or why_not_changeable():
        _smaller_since.clear()
        return False
    now = scheme_changes.decide(body_holders.current_inputs())
    plan = now.plan()
    store_piece_map(now)
    factor = body_holders.replication_factor(plan)
    storing = sum(node.weight > 0 for node in now.nodes) - len(now.waiting_nodes)
    is_on_all = not factor or storing <= factor
    if is_on_all and now.stored == StoredMap():
        return False
    # While every member holds everything, the change to sizes moves nothing.
    wanted = replace(now.stored, is_by_size=now.stored.is_by_size or is_on_all)
    _store(now, replace(wanted, sizes=wanted.sizes | _lasting_sizes(now)), author="")
    failed = {node.node_id for node in now.nodes if node.failed_since is not None}
    return bool(_smaller_since or failed.difference(plan.given_up))


def store_piece_map(decided: PlanInputs, author: str = "") -> None:
    """Store the map for the pieces of erasure-coded bodies, unless a newer map has arrived."""
    before, after = stored_piece_map() or StoredMap(), decided.stored_pieces
    if decided.goal:
        after = stored_pieces.with_plan(after, decided.piece_plan())
    # A map that has arrived meanwhile may hold a later decision.
    if before.version == after.version:
        _write(PIECES, before, after, author)


def _lasting_sizes(now: PlanInputs) -> dict[str, int]:
    """Return the new sizes that count. A node that shrank gets time to have its disk replaced."""
    working = {node.node_id for node in cluster.routable()}
    nodes = [n for n in now.nodes if n.node_id in working and not n.is_under_maintenance]
    sizes, moment = stored_map.resized(nodes, now.stored), clock.monotonic()
    smaller = {name for name, size in sizes.items() if size < now.stored.sizes.get(name, 0)}
    for name in _smaller_since.keys() - smaller:
        del _smaller_since[name]
    for name in smaller:
        if moment - _smaller_since.setdefault(name, moment) < settings.RS3GW_REBUILD_AFTER_SECONDS:
            del sizes[name]
    return sizes


def why_not_changeable() -> str:
    """Return why this node cannot change the map now, as a sentence; "" if it can."""
    if old := [node.node_id for node in cluster.too_old_members()]:
        return f"Upgrade {', '.join(old)} first: the release there is too old for this node."
    if not cluster.is_quorum_available() or not cluster.has_vote():
        return "This node does not reach a majority of its region. Try again when it does."
    return cluster.write_refusal_reason()


def place_by_size(author: str) -> None:
    """Weigh the nodes by their present sizes, also in a region from before 0.4.0."""
    now = body_holders.current_inputs()
    if now.stored in (now.by_size().stored, StoredMap()):
        return
    if reason := why_not_changeable():
        raise ControlError(reason)
    _store(now, now.by_size().stored, author=author)


def _store(now: PlanInputs, wanted: StoredMap, *, author: str) -> None:
    after = stored_map.with_plan(wanted, replace(now, stored=wanted).plan(), now.nodes)
    _write(NAME, now.stored, after, author)


def _write(name: str, before: StoredMap, after: StoredMap, author: str = "") -> None:
    if after != before:
        write_register(MAPS, name, replace(after, version=after.version + 1), author=author)
        logger.info("stored version %d of the placement map of %s", after.version + 1, name)
