"""The count for somebody who is about to stop a node: it includes the latest writes."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from cluster.rpc import call_many
from replication.models import BodyChange, RegionBody
from rs3gw.bodies import body_requests, copy_counts
from rs3gw.bodies.body_endpoints import HELD_BODIES, OfferedBodies
from rs3gw.bodies.body_requests import HELD_MAX
from rs3gw.bodies.census import body_states, sweeps
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import Place, Use
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Nodes, Tally, minus
from rs3gw.storage.disks import body_locations


def tally() -> Tally:
    """Return the census's count, after asking the members for up to `HELD_MAX` uncounted bodies."""
    found = copy_counts.tally()
    after_ms = copy_counts.under_way_after_ms(found)
    # The members are asked only for whole copies.
    if found.unknown and not found.node_copies:
        names = sweeps.names_after("", HELD_MAX + 1)
        empty = Tally(
            own=found.own,
            wanted_copies=found.wanted_copies,
            groups={},
            live=found.live | found.unknown,
        )
        return (_with_asked(empty, names) if len(names) <= HELD_MAX else None) or found
    texts = [" ".join(sorted(nodes)) for nodes in found.under_way][:HELD_MAX]
    needed = RegionBody.objects.filter(is_needed=True).values_list("sha256", flat=True)
    new = needed.filter(nodes__in=texts, since_ms__gt=after_ms, was_protected=False)[:HELD_MAX]
    changed = set(
        BodyChange.objects.order_by("pk").values_list("sha256", flat=True)[: 4 * HELD_MAX]
    )
    uncounted = changed.difference(needed.filter(sha256__in=changed))
    return _with_asked(found, [*new, *sorted(uncounted)][:HELD_MAX]) or found


def _with_asked(found: Tally, names: Sequence[str]) -> Tally | None:
    """Add some bodies to the groups; return None if a member does not answer."""
    bodies = [
        one
        for one in body_states.read(names, body_states.current_view())
        if one.state.use is Use.NEEDED and one.state.place is not Place.DATABASE
        if not one.state.is_small
    ]
    peers = body_requests.reachable_peers() if bodies else []
    question = OfferedBodies(bodies=[(one.sha256, one.state.size_bytes) for one in bodies])
    answers = call_many(peers, HELD_BODIES, question).answers
    if len(answers) < len(peers):
        return None
    present = {node: set(answer["present"]) for node, answer in answers.items()}
    present[found.own] = {one.sha256 for one in bodies if _is_here(one, found.own)}
    groups, answered = defaultdict(Load, found.groups), defaultdict[Nodes, Load](Load)
    asked = {}
    for one in bodies:
        load = Load(1, one.state.size_bytes)
        first_copies = {name for name in present if one.sha256 in present[name]}
        other_files = holdings.group_of(one.state.held).difference(one.state.held)
        nodes = asked[one.sha256] = other_files | first_copies
        groups[nodes] = groups[nodes].plus(load)
        if one.count and one.count.is_needed:
            before = frozenset(one.count.nodes.split())
            answered[before] = answered[before].plus(load)
    under_way = minus(found.under_way, answered)
    return replace(found, groups=dict(groups), under_way=under_way, asked=asked)


def _is_here(body: body_states.BodySnapshot, own: str) -> bool:
    if body.state.place is Place.NOWHERE:
        return body_locations.recorded_size(body.sha256) is not None
    return own in body.state.nodes
