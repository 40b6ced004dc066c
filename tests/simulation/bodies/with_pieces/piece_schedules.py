"""Mixes the steps of nodes that keep pieces with writes, late news and faults, as a seed says."""

import random
from dataclasses import replace

from rs3gw.bodies.core.body_facts import Place, Step
from rs3gw.bodies.core.node_room import CLIENT_SHARE
from rs3gw.bodies.core.schemes import Goal
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, Piece
from tests.simulation.bodies.layouts import UNIT_BYTES
from tests.simulation.bodies.with_pieces.piece_keeper import PieceKeeper
from tests.simulation.bodies.with_pieces.piece_region import PieceRegion
from tests.simulation.bodies.with_pieces.small_maps import few_shards

TURNS = 400
FIRST_BODIES = 5
RIVALRIES = 6
NODES_MAX = 6
# Each node has a zone, and disks of so many units.
EVEN_LAYOUTS = ([("", 48, 48)] * 3, [("", 48)] * 5, [("", 96, 96, 96, 96)])
LAYOUTS = (
    *EVEN_LAYOUTS,
    [("", 48, 48, 96), ("", 96, 96)],
    [(zone, 48, 48) for zone in "xxyz"],
    [("", 48, 48, 48, 48, 48, 96, 96)],
    [("", 48, 48, 48, 48, 48), ("", 96, 96), ("", 48, 96)],
)
TWO_DISKS = Goal(disks=2)
GOALS = (
    *(TWO_DISKS, Goal(disks=1), Goal(disks=3), Goal(disks=2, nodes=0)),
    *(Goal(disks=2, copies_only=True), Goal(disks=1, copies_only=True)),
)
ROUTINE = {"work": 120, "hear": 60, "read_map": 14, "count": 4, "tend_disks": 8, "start": 3}
CLIENTS = {"write": 2, "delete": 0.3, "read": 4, "scrub": 1}
FAULTS = {
    **dict.fromkeys(("crash", "change_goal", "damage", "falsify_row", "fill", "spread"), 3),
    **dict.fromkeys(("stop", "give_up", "join", "leave", "restore"), 1),
    **dict.fromkeys(("kill_disk", "drain_disk", "add_disk"), 1),
}


def _start(seed, kind, layouts=LAYOUTS, goal=TWO_DISKS):
    rng = random.Random(seed)
    region = PieceRegion(layouts[seed % len(layouts)], goal, rng, kind)
    return region, Events(region), rng


@few_shards()
def run_schedule(seed, kind=PieceKeeper):
    region, events, rng = _start(seed, kind)
    for _ in range(FIRST_BODIES):
        events.write(rng.choice(region.up))
    # Each seed leaves some faults out, because one can hide what another would show.
    weights = ROUTINE | CLIENTS | {name: n for name, n in FAULTS.items() if rng.random() < 0.6}
    for name in rng.choices(list(weights), list(weights.values()), k=TURNS):
        getattr(events, name)(rng.choice(region.up))
    return events.come_to_rest()


@few_shards()
def run_rival_forms(seed, kind=PieceKeeper):
    """A body has several forms or placements, and its nodes differ on which are spare."""
    region, events, rng = _start(seed, kind)
    region.write(region.up[0], UNIT_BYTES)
    [body] = region.needed
    for _ in range(RIVALRIES):
        region.settle()
        plans = [
            plan := region.plan(),
            *(_rival_of(plan, region) for _ in range(rng.randint(1, 2))),
        ]
        for node in region.up:
            node.plan = plans[1]
            all(node.advance(body) for _ in range(20))
        for node in rng.choices(region.up, k=30):
            node.tell(region.up)
            node.plan = node.plan if body in node.running else rng.choice(plans)
            all(node.advance(body) for _ in range(rng.choice((1, 2, 3, 20))))
    return events.come_to_rest()


def _rival_of(plan, region):
    pieces, seats = plan.protection, plan.protection.seat_map
    if region.rng.random() < 0.4:
        return replace(plan, protection=replace(pieces, scheme=None))
    rows = tuple(tuple(region.rng.sample(row, len(row))) for row in seats.rows)
    return replace(plan, protection=replace(pieces, before=replace(seats, rows=rows)))


@few_shards()
def run_tight_coding(seed, kind=PieceKeeper):
    """Copies have taken all room but that of the clients. Coding must free it, body by body."""
    region, _, rng = _start(seed, kind, EVEN_LAYOUTS, replace(TWO_DISKS, copies_only=True))
    for _ in range(8 * FIRST_BODIES):
        region.write(rng.choice(region.up), UNIT_BYTES // 2)
    region.settle()
    for disk in (disk for node in region.up for disk in node.disks):
        disk.foreign_bytes = disk.room().rebuild_bytes
    region.goal = TWO_DISKS
    region.settle()
    region.check_final_forms()


@few_shards()
def run_one_full_disk(seed, kind=PieceKeeper):
    """A node cannot keep its pieces apart. The others see only that it has room."""
    region, events, rng = _start(seed, kind)
    disk = rng.choice(rng.choice(region.up).disks)
    disk.foreign_bytes = disk.size_bytes
    for _ in range(2 * FIRST_BODIES):
        events.write(rng.choice(region.up))
    return _require_protection(region, events)


@few_shards()
def run_one_full_node(seed, kind=PieceKeeper):
    """The other two have the disks for three copies."""
    region, events, rng = _start(seed, kind, [[("", 48, 48)] * 3])
    full, *others = rng.sample(region.up, 3)
    for disk in full.disks:
        disk.foreign_bytes = disk.size_bytes
    for _ in range(FIRST_BODIES):
        region.write(rng.choice(others), rng.choice([UNIT_BYTES, CODED_BYTES_MIN - 1]))
    return _require_protection(region, events)


def _require_protection(region, events):
    region.settle()
    short = [body for body in region.needed if region.up[0].tally(body).short.bodies]
    assert not short, f"unprotected: {region.describe(short[0])}"
    return events.come_to_rest()


class Events:
    """Each befalls a node that is up."""

    def __init__(self, region):
        self._region, self._rng = region, region.rng

    def _some_body(self):
        return self._rng.choice(list(self._region.sizes))

    def work(self, node):
        parts = self._rng.choice((1, 2, 4, 30))
        for body in self._rng.sample(list(self._region.sizes), 3):
            all(node.advance(body) for _ in range(parts))
        if len(self._region.up) > 1:
            self._region.end_leave(node)

    def hear(self, node):
        self._rng.choice(list(self._region.nodes.values())).tell([node])
        node.tell([other for other in self._region.up if self._rng.random() < 0.5])

    def read_map(self, node):
        node.plan = self._region.plan(stores=node is self._region.up[0])

    def count(self, node):
        self._region.check_count(node)

    def write(self, node):
        large_bytes = int(UNIT_BYTES * 2 ** self._rng.uniform(-4, 1))
        size_bytes = CODED_BYTES_MIN - 1 if self._rng.random() < 0.25 else large_bytes
        self._region.write(node, size_bytes, is_async=self._rng.random() < 0.5)

    def delete(self, _):
        if (body := self._some_body()) in self._region.needed:
            self._region.needed.remove(body)

    def read(self, node):
        node.read_all(self._some_body())

    def scrub(self, node):
        for body in self._region.sizes:
            if body not in node.running:
                with self._region.fault(body):
                    node.scrub(body)
        node.is_whole |= not node.running

    # Members

    def crash(self, node):
        self._region.happened["crash with a mark"] += bool(node.marks)
        node.running.clear()

    def stop(self, node):
        if len(self._region.up) > 1:
            self.crash(node)
            node.is_up = False

    def give_up(self, node):
        self.stop(node)
        self._region.given_up = () if node.is_up else (node.name,)

    def start(self, _):
        self._region.given_up = ()
        for node in self._region.members:
            node.is_up = True

    def join(self, node):
        if len(self._region.nodes) < NODES_MAX:
            disks = self._rng.choices((48, 96), k=self._rng.randint(1, 3))
            self.read_map(self._region.add_node(node.zone and self._rng.choice("xyz"), disks))

    def leave(self, node):
        if any(other is not node and not other.is_leaving for other in self._region.members):
            node.is_leaving = True
            self.read_map(node)

    def change_goal(self, node):
        self._region.goal = self._rng.choice(GOALS)
        self.read_map(node)

    # Disks and tables

    def _some_row(self, node):
        rows = [(body, *row) for body in self._region.sizes for row in node.counted(body).items()]
        return self._rng.sample(rows, min(1, len(rows)))

    def damage(self, node):
        for body, piece, disk in self._some_row(node):
            with self._region.fault(body):
                if piece in disk.files[body]:
                    disk.files[body][piece] = False
                if self._rng.random() < 0.5:
                    node.remove(body, piece, disk)

    def falsify_row(self, node):
        if self._rng.random() < 0.5:
            piece = Piece(self._rng.choice((1, 2, 4)), self._rng.randrange(4))
            node.rows[self._some_body()].setdefault(piece, self._rng.choice(node.disks))
        else:
            for body, piece, _ in self._some_row(node):
                del node.rows[body][piece]

    def restore(self, node):
        """Its database knows nothing of the files until the next scrub."""
        self.crash(node)
        node.is_whole = False
        for lost in (node.rows, node.marks, node.requests, node.protected, node.sent):
            lost.clear()

    def fill(self, node):
        """Other files take all room of some disks, or nearly all that a rebuild may use."""
        share = self._rng.choice((0, CLIENT_SHARE / 2, CLIENT_SHARE, CLIENT_SHARE + 0.01))
        for disk in self._rng.sample(node.disks, self._rng.choice((1, len(node.disks)))):
            disk.foreign_bytes += max(0, disk.room().free_bytes - int(share * disk.size_bytes))

    def spread(self, node):
        for body, _, disk in self._some_row(node):
            node.requests.setdefault(body, (Step.MOVE, disk))

    def add_disk(self, node):
        node.add_disk(self._rng.choice((24, 48, 192)))

    def drain_disk(self, node):
        if len(working := [disk for disk in node.in_use if not disk.is_dead]) > 1:
            self._rng.choice(working).place = Place.DRAINING_DISK

    def kill_disk(self, node):
        disk = self._rng.choice(node.disks)
        disk.is_dead = True
        for body in self._region.sizes:
            with self._region.fault(body):
                disk.files[body].clear()

    def tend_disks(self, node):
        """A dead disk is first noticed, then reported, and then replaced."""
        for disk in [disk for disk in node.disks if disk.is_dead]:
            if disk.place in (Place.DISK, Place.DRAINING_DISK):
                disk.place = Place.FAILED_DISK
                self.count(node)
            elif not disk.is_reported:
                disk.is_reported = True
            elif disk.place is Place.FAILED_DISK:
                disk.place = Place.REPLACED_DISK
                node.add_disk(disk.size_bytes // UNIT_BYTES)

    def come_to_rest(self):
        """End the faults; then give the room back, and add the disks that the goal needs."""
        region = self._region
        self.start(None)
        for node in region.up:
            for _ in range(3):
                self.tend_disks(node)
            node.running.clear()
            self.scrub(node)
        region.settle()
        region.check_room_is_used()
        for disk in (disk for node in region.up for disk in node.disks):
            disk.foreign_bytes = 0
        staying = [node for node in region.up if not node.is_leaving]
        while sum(len(node.in_use) for node in staying) <= region.goal.disks:
            staying[0].add_disk(48)
        # A lost body keeps its nodes from leaving, until a person deletes it.
        region.needed = list(filter(region.read, region.needed))
        region.settle()
        region.check_final_forms()
        return region
