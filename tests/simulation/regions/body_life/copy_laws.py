"""Compares what the nodes do and say with the files on their disks."""

from collections import Counter

from replication.bodies import body_holders, copy_counts
from replication.bodies.core.copy_tally import total_of
from replication.models import OPEN_STATES, DropMark, HealingItem, HealingJob, RegionBody

COPIES = 2


def copies_on(nodes):
    return Counter(name for node in nodes for name in node.sound_bodies())


def check_protection(node, had, members):
    """A node has taken its steps, and may have left."""
    gone = had - node.sound_bodies() if node in members else had
    copies = copies_on(members) if gone else {}
    for name in sorted(gone):
        assert copies[name] >= COPIES, f"lowered: {node.name} leaves {copies[name]} of {name[:8]}"


def counted_by(node):
    """Return the nodes of each body whose entry has reached this one."""
    with node.entered():
        rows = RegionBody.objects.filter(is_needed=True)
        return {row.sha256: frozenset(row.nodes.split()) for row in rows}


def check_count(node, needed, copies):
    """`copies` includes those whose loss nobody can have noticed."""
    with node.entered():
        tally, known = copy_counts.tally(), counted_by(node)
        counted = {name: known[name] for name in sorted(needed.intersection(known))}
        shown = tally.short.bodies + total_of(tally.under_way.values()).bodies
        short = sum(copies[name] < COPIES for name in counted)
        assert shown >= short or not tally.is_counted, f"too good: {short} are short, but {tally}"
        for name, nodes in counted.items():
            assert min(COPIES, len(nodes & tally.live)) <= copies[name], (
                f"too good: {node.name} has {name[:8]} on {sorted(nodes)}; {copies[name]} have it"
            )
        totals = {nodes: load.bodies for nodes, load in copy_counts.groups().items()}
        assert totals == Counter(known.values()), f"totals: {node.name}"


def unprotected(nodes, needed):
    """Yield the bodies that lack a copy although a node has room for it."""
    held = {node: node.sound_bodies() for node in nodes}
    for name in sorted(needed):
        having = [node.name for node in nodes if name in held[node]]
        has_room = any(node.room == "ample" and name not in held[node] for node in nodes)
        if 0 < len(having) < COPIES and has_room:
            yield f"unprotected: {name[:8]} is only on {having}"


def unrest(nodes, needed):
    """Yield how a region with ample room differs from one at rest."""
    held = {node.name: node.sound_bodies() for node in nodes}
    truth = {name: {one for one in held if name in held[one]} for name in sorted(needed)}
    for node in nodes:
        yield from _unrest_of(node, truth)


def _unrest_of(node, truth):
    found = []
    with node.entered():
        counted = copy_counts.nodes_with(list(truth))
        for name, having in truth.items():
            if having != set(holders := body_holders.holder_ids(name)):
                found.append(f"misplaced: {name[:8]} is on {sorted(having)}, not on {holders}")
            if counted.get(name) != having:
                found.append(f"miscounted: {node.name} has {name[:8]} on {counted.get(name)}")
        items = HealingItem.objects.filter(sha256__in=truth)
        jobs = HealingJob.objects.filter(state__in=OPEN_STATES)
        left = [
            *items.values_list("kind", "sha256", "attempts", "last_error"),
            *jobs.values_list("kind", "reason", "last_error"),
            *DropMark.objects.all(),
            *copy_counts.coverage().incomplete,
        ]
    return [*found, f"busy: {node.name} still has {left}"] if left else found


def garbage(nodes, unused):
    for node in nodes:
        if left := (node.files().keys() & unused) | node.files("trash").keys():
            yield f"garbage: {node.name} keeps {sorted(name[:8] for name in left)}"
