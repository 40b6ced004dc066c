"""A region of `Keeper`s, and the laws that must hold in it."""

import hashlib
from collections import Counter

from rs3gw.bodies.core.body_facts import Place
from rs3gw.bodies.core.file_sets import spread_over_zones
from tests.simulation.bodies.keeper import Keeper
from tests.simulation.bodies.layouts import plan_of

ROUNDS_MAX = 12


class KeeperRegion:
    def __init__(self, layout, kind=Keeper):
        self.layout, self.factor = layout, layout.factor
        self.nodes = {view.node_id: kind(self, view) for view in layout.views()}
        self.sizes, self.needed = {}, []
        self.is_by_size, self.given_up, self.left = True, (), set()
        # How many copies of each body faults have destroyed.
        self.losses = Counter()
        self.happened = Counter()
        self.spread_news()

    @property
    def members(self):
        return [node for name, node in self.nodes.items() if name not in self.left]

    @property
    def up(self):
        return [node for node in self.nodes.values() if node.is_up]

    def plan(self):
        leaving = tuple(name for name, node in self.nodes.items() if node.is_leaving)
        return plan_of(
            self.layout, is_by_size=self.is_by_size, leaving=leaving, given_up=self.given_up
        )

    def nodes_with(self, body):
        return {node.name for node in self.members if node.has(body)}

    def spread_news(self):
        for node in self.up:
            node.plan = self.plan()
            for other in self.nodes.values():
                node.hear_of(other)

    def write(self, writer, size_bytes, *, is_async=False):
        """Return whether enough nodes had room. An asynchronous write makes only the first copy."""
        body = hashlib.sha256(f"{len(self.sizes)} {size_bytes}".encode()).hexdigest()
        order = map(self.nodes.get, writer.plan.holders(body, 0))
        zones = {n.name: n.zone for n in order if n.is_up and size_bytes <= n.room().free_bytes}
        keepers = spread_over_zones(list(zones), zones, self.factor)
        if has_room := len(keepers) == self.factor:
            self.sizes[body] = size_bytes
            self.needed.append(body)
            for node in [writer] if is_async else map(self.nodes.get, keepers):
                node.store(body)
                node.confirm(body)
        return has_room

    def end_leave(self, node):
        rows = {body for body in self.needed if body in node.rows}
        rows = {body for body in rows if node.rows[body].place is not Place.REPLACED_DISK}
        if node.is_leaving and node.is_whole and rows <= node.sent.keys():
            for body in rows:
                self.check_protection(node, body, node.sent[body])
            # A file without a row goes with its node. Only a fault leaves such a file.
            self.losses.update(node.files.keys() - rows)
            self.left.add(node.name)
            self.happened["left"] += 1
            node.is_up = False
            for other in self.members:
                other.tables.pop(node.name, None)

    def check_protection(self, node, body, earlier_losses):
        """A copy is about to go. No protocol can foresee the losses since its step began."""
        if node.has(body) and body in self.needed:
            copies = len(self.nodes_with(body)) - 1 + self.losses[body] - earlier_losses
            assert copies >= self.factor, f"lowered: {node.name} leaves {copies} of {body[:8]}"

    def check_count(self, node):
        """Let a node hear of all failures that the others have noticed, and ask for its count."""
        for other in self.nodes.values():
            node.hear_of(other)
        tally = node.tally()
        copies = [sum(n.has(body) or body in n.unnoticed for n in self.up) for body in self.needed]
        for shown, wanted in ((tally.short, self.factor), (tally.unreadable, 1)):
            truth = sum(count < wanted for count in copies)
            assert shown.bodies >= truth, f"too good: {truth} have under {wanted}, but {tally}"

    def settle(self):
        """Let the nodes work until nothing changes. All decide at once, on the same news."""
        for _ in range(ROUNDS_MAX):
            before = self._contents()
            self.spread_news()
            working = [(node, body) for node in self.up for body in self.sizes]
            while working := [(node, body) for node, body in working if node.advance(body)]:
                pass
            for node in self.up:
                self.end_leave(node)
            if self._contents() == before:
                return
        raise AssertionError("restless: bodies go on moving")

    def _contents(self):
        kept = ((n.files, n.rows, n.marks, n.requests, n.protected, n.running) for n in self.up)
        return [[one.copy() for one in own] for own in kept]

    def check_room_is_used(self):
        staying = [node for node in self.up if not node.is_leaving]
        for body in self.needed:
            having = self.nodes_with(body)
            with_room = {n.name for n in staying if n.room().rebuild_bytes >= self.sizes[body]}
            if 0 < len(having) < self.factor:
                assert with_room <= having, f"unprotected: {body[:8]} is only on {having}"
            if staying == self.up:
                assert len(having) <= self.factor, f"spare: {body[:8]} stays on {having}"

    def check_all_in_place(self):
        assert not any(node.is_leaving or node.marks for node in self.up), "busy: a step never ends"
        for body in self.sizes:
            holders = self.plan().holders(body, self.factor) if body in self.needed else ()
            having = self.nodes_with(body)
            assert having in (set(holders), set()), f"misplaced: {body[:8]} is on {having}"
        lost = sum(not self.nodes_with(body) for body in self.needed)
        assert {node.tally().short.bodies for node in self.up} == {lost}, "miscounted: at rest"
