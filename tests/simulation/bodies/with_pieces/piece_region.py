"""A region of `PieceKeeper`s, and the laws that must hold in it."""

from collections import Counter, defaultdict
from contextlib import contextmanager
from dataclasses import replace

from rs3gw.bodies.core import body_steps, stored_map, stored_pieces
from rs3gw.bodies.core.body_facts import Place
from rs3gw.bodies.core.body_placement import make_plan
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, WHOLE
from tests.simulation.bodies.with_pieces.small_maps import SHARDS
from tests.simulation.bodies.with_pieces.true_protection import (
    is_readable,
    protection,
    protection_of_best_form,
)

REPLICATION_FACTOR = 2
ROUNDS_MAX = 60


class PieceRegion:
    def __init__(self, layout, goal, rng, kind):
        self.goal, self.rng, self._kind = goal, rng, kind
        self.nodes, self.sizes, self.needed = {}, {}, []
        self.given_up, self.left = (), set()
        self._copy_map = self._piece_map = StoredMap()
        # For each body, the files that faults have destroyed, and what each step had to keep.
        self._losses, self._floors = defaultdict(list), defaultdict(list)
        self.happened = Counter()
        for zone, *disks in layout:
            self.add_node(zone, disks)
        self.spread_news()

    @property
    def members(self):
        return [node for name, node in self.nodes.items() if name not in self.left]

    @property
    def up(self):
        return [node for node in self.nodes.values() if node.is_up]

    def add_node(self, zone, disks):
        name = chr(ord("a") + len(self.nodes))
        node = self.nodes[name] = self._kind(self, name, zone)
        for units in disks:
            node.add_disk(units)
        for other in self.members:
            node.tell([other])
            other.tell([node])
        return node

    def plan(self, *, stores=False):
        """Like `PlanInputs.plan`."""
        views = [node.as_member() for node in self.members]
        ranked = make_plan(views, now=1.0, rebuild_after_seconds=1.0)
        pieces = stored_pieces.apply_goal(
            self.goal, views, ranked.given_up, self._piece_map, REPLICATION_FACTOR
        )
        plan = stored_map.apply_map(ranked, views, self._copy_map, pieces.factor)
        if stores:
            self._copy_map = stored_map.with_plan(self._copy_map, plan, views)
            self._piece_map = stored_pieces.with_plan(self._piece_map, pieces)
        return replace(plan, protection=pieces)

    def spread_news(self):
        plan = self.plan(stores=True)
        for node in self.nodes.values():
            node.tell(self.up)
            node.plan = plan

    def files(self, body):
        return {file for node in self.members for file in node.sound_files(body)}

    def read(self, body):
        return is_readable([file for node in self.up for file in node.read_all(body)])

    def write(self, writer, size_bytes, *, is_async=False):
        body = f"{self.rng.randrange(SHARDS):03x}-{len(self.sizes)}"
        self.sizes[body] = size_bytes
        holders = map(self.nodes.get, writer.plan.holders(body, writer.plan.protection.factor))
        for node in [writer] if is_async else [node for node in holders if node.is_up]:
            node.receive(body, copies=2 if len(self.members) == 1 else 1)
        if self.files(body):
            self.needed.append(body)

    def end_leave(self, node):
        if not node.is_leaving or not node.is_whole:
            return
        places = {body: {d.place for d in node.rows[body].values()} for body in self.needed}
        if any(places[body] - {Place.REPLACED_DISK} for body in places.keys() - node.sent.keys()):
            return
        for body in self.needed:
            # A file without a row goes with its node. Only a fault leaves such a file.
            is_sent = body in node.sent
            with (
                self.keeping_protection(node, body, *node.sent[body])
                if is_sent
                else self.fault(body)
            ):
                for disk in node.disks:
                    disk.files[body].clear()
        self.left.add(node.name)
        self.happened["left"] += 1
        node.is_up = False
        for other in self.members:
            other.tables.pop(node.name, None)

    # The first law

    @contextmanager
    def fault(self, body):
        before = self.files(body)
        yield
        self._losses[body] += [file._replace(disk=object()) for file in before - self.files(body)]

    def moment(self, body):
        return len(self._losses[body]), len(self._floors[body])

    @contextmanager
    def keeping_protection(self, node, body, began, view, uncounted=()):
        """No step can foresee the losses since it began, or the drops for a lower goal."""
        before = self.files(body).difference(uncounted)
        yield
        self._floors[body].append((view.copies, view.node_copies))
        wanted = tuple(map(min, zip(*self._floors[body][began[1] :], strict=True)))
        has = protection(self.files(body).union(self._losses[body][began[0] :]), wanted)
        if has != wanted and body in self.needed:
            had = protection_of_best_form(before, wanted)
            is_kept = has[0] >= had[0] and has[1] >= had[1]
            assert is_kept, f"lowered: by {node.name} from {had} to {has}, {self.describe(body)}"

    # The second law

    def check_count(self, node):
        """Let a node hear of all failures that the others have noticed, and ask for its count."""
        for other in self.nodes.values():
            other.tell([node])
        wanted = _wanted_by(node.plan)
        for body in self.needed:
            has = protection({file for n in self.up for file in n.believed_files(body)}, wanted)
            tally = node.tally(body)
            assert tally.short.bodies or has == wanted, f"too good: {has}, but {tally}"
            assert tally.at_most_below(has[0] + 1).bodies or has[0] == wanted[0], (
                f"too good: {tally}"
            )

    # At rest

    def settle(self):
        """Let the nodes work until nothing changes: on the same news, each in its own order."""
        for _ in range(ROUNDS_MAX):
            before = self._contents()
            self.spread_news()
            bodies, step = list(self.sizes), len(self.sizes) // len(self.up)
            queues = {
                node: bodies[n * step :] + bodies[: n * step] for n, node in enumerate(self.up)
            }
            while queues := {node: queue for node, queue in queues.items() if queue}:
                for node, queue in queues.items():
                    if not node.advance(queue[-1]):
                        queue.pop()
            for node in self.up:
                self.end_leave(node)
            if self._contents() == before:
                return
        raise AssertionError("restless: files go on being made and dropped")

    def _contents(self):
        kept = ((n.marks, n.requests, n.protected, n.running, n.sent) for n in self.up)
        rows = [node.rows[body].copy() for node in self.up for body in self.sizes]
        return rows, [[one.copy() for one in own] for own in kept]

    def describe(self, body):
        plan = self.plan()
        held = {
            node.name: ["+".join(map(str, disk.files[body])) for disk in node.disks]
            for node in self.members
        }
        return f"{body} is {held}; {plan.protection.form} on {plan.protection.slots(body)}"

    def check_room_is_used(self):
        """A body that could not be coded must not lack a copy on a holder that has room."""
        plan = self.plan()
        for body in self.needed:
            files, wanted = self.files(body), _wanted_by(plan)
            having = {file.node for file in files if file.piece.k == 1}
            if any(file.piece == WHOLE for file in files) and protection(files, wanted) != wanted:
                for name in set(plan.holders(body, plan.protection.factor)) - having:
                    rooms = [disk.room().rebuild_bytes for disk in self.nodes[name].in_use]
                    room_bytes = min(max(rooms, default=0), self.nodes[name].room().rebuild_bytes)
                    assert room_bytes <= self.sizes[body], f"unprotected: {self.describe(body)}"

    def check_final_forms(self):
        plan = self.plan()
        for body in self.sizes:
            if body not in self.needed:
                assert not self.files(body), f"garbage: {self.describe(body)}"
            else:
                assert self._has_final_form(body, plan), f"misplaced: {self.describe(body)}"
                for node in self.up:
                    is_settled = body_steps.Decision(*node.view(body)).is_settled
                    is_counted = is_settled and not node.tally(body).short.bodies
                    assert is_counted, f"miscounted: by {node.name}, {self.describe(body)}"
        assert not any(node.marks or node.is_leaving for node in self.up), "busy: a step never ends"

    def _has_final_form(self, body, plan):
        files, scheme, wanted = self.files(body), plan.protection.scheme, _wanted_by(plan)
        in_use = {id(disk) for node in self.up for disk in node.in_use}
        are_apart = len(in_use.intersection(file.disk for file in files)) == len(files)
        if not are_apart or protection(files, wanted) != wanted:
            return False
        if scheme and self.sizes[body] >= CODED_BYTES_MIN:
            has_all = sorted(f.piece for f in files) == [
                (scheme.k, n) for n in range(scheme.pieces)
            ]
            return has_all and sorted(f.node for f in files) == sorted(plan.protection.slots(body))
        holders = set(plan.holders(body, plan.protection.factor))
        are_copies = [file.piece.k for file in files] == [1] * plan.protection.copies
        return are_copies and {file.node for file in files} == holders


def _wanted_by(plan):
    return plan.protection.copies, plan.protection.node_copies
