"""Hands the bodies of a leaving node over to the nodes that stay.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. The leaving node sends whole copies. For pieces it
only waits, because the other nodes compute them.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from replication.models import HealingItem
from rs3gw.bodies import body_queue, body_requests, copy_proofs, indexed_sizes
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core import copy_targets
from rs3gw.bodies.core.body_facts import BodyState, RegionState
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.steps import file_proofs
from rs3gw.bodies.steps.batch_pacing import Batch, error_text, first_to_prove
from rs3gw.storage.disks.body_locations import Body

NO_PIECES = "the nodes that stay do not have all its pieces yet. They must be up and have room."


def run(items: Sequence[HealingItem]) -> None:
    """Hand over a batch of bodies.

    An item is finished when all the nodes that take its body have read their copies.
    """
    batch, view = Batch(first_to_prove(items)), body_states.current_view()
    decisions = body_states.still_wanted(batch.items, view)
    indexed_sizes.correct(decisions)
    _await_pieces({item: one for item, one in decisions.items() if not one.wanted.is_plain})
    states = {item: one.body for item, one in decisions.items() if one.wanted.is_plain}
    by_body = {(item.sha256, item.size_bytes): item for item in states}
    targets = _targets({body: states[item] for body, item in by_body.items()}, view.region)
    lacking, answering = _unproven(targets)
    pushes = [
        body_requests.push_to(node, [body for body in lacking if node.node_id in lacking[body]])
        for node in body_requests.reachable_peers()
        if node.node_id in answering
    ]
    batch.transfer(pushes, lambda sent: body_queue.count_work("sent", [by_body[b] for b in sent]))
    lacking, _ = _unproven(lacking)
    refusals = [f" {push.client.name}: {why}" for push in pushes if (why := error_text(push))]
    problems = {}
    for body, item in by_body.items():
        copies = len(targets[body]) - len(lacking[body])
        if copies < (wanted := decisions[item].wanted.copy_count):
            problems[item] = (
                f"it is on {copies} of the {wanted} nodes that it must be on; "
                f"{len(targets[body])} can be reached and have room.{''.join(refusals)}"
            )
    body_queue.finish(states.keys() - problems.keys())
    if not batch.is_halted():
        body_queue.record_failures(problems, gives_up=False)


def _await_pieces(decisions: Mapping[HealingItem, Decision]) -> None:
    """Finish the items whose pieces the staying nodes have proven, and retry the others later.

    Nothing is sent, because the nodes that stay make their pieces themselves.
    """
    confirmed = file_proofs.confirm(
        {(i.sha256, i.size_bytes): one for i, one in decisions.items() if one.wanted.are_present}
    )
    done = {item for item in decisions if (item.sha256, item.size_bytes) in confirmed}
    body_queue.finish(done)
    body_queue.record_failures(dict.fromkeys(decisions.keys() - done, NO_PIECES), gives_up=False)


def _targets(states: Mapping[Body, BodyState], region: RegionState) -> dict[Body, list[str]]:
    """Choose the nodes for each body; those before it have taken their room."""
    members, chosen = dict(region.members), {}
    for body, state in states.items():
        chosen[body] = copy_targets.targets(state, replace(region, members=members), only_up=True)
        for node in set(chosen[body]) - state.nodes:
            room = members[node].room
            left = replace(room, free_bytes=room.free_bytes - body[1])
            members[node] = replace(members[node], room=left)
    return chosen


def _unproven(targets: Mapping[Body, Sequence[str]]) -> tuple[dict[Body, list[str]], set[str]]:
    """Return the targets that have not read a copy of each body, and the nodes that answered."""
    answers = copy_proofs.ask_targets(targets)
    lacking = {
        body: [n for n in nodes if n not in answers or body[0] not in answers[n].present]
        for body, nodes in targets.items()
    }
    return lacking, set(answers)
