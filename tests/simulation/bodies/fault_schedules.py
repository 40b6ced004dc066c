"""Mixes the steps of the nodes with writes, late news and faults, as a seed says."""

import random

from rs3gw.bodies.core.body_facts import Place
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.node_room import CLIENT_SHARE
from tests.simulation.bodies.keeper import Disk, Keeper
from tests.simulation.bodies.keeper_region import KeeperRegion
from tests.simulation.bodies.layouts import LAYOUTS, MOVING, UNIT_BYTES

TURNS = 500
FIRST_BODIES = 8
RIVALRIES = 5
ROUTINE = {"work": 120, "hear": 40, "read_map": 6, "count": 6, "tend_disks": 6, "start": 3}
CLIENTS = {"write": 3, "delete": 1, "read": 4, "scrub": 1}
FAULTS = {
    **dict.fromkeys(("crash", "change_map", "damage", "falsify_row", "fill"), 3),
    **dict.fromkeys(("stop", "give_up", "leave", "kill_disk", "drain_disk", "restore"), 1),
}


def run_schedule(seed, kind=Keeper):
    rng = random.Random(seed)
    region = KeeperRegion(LAYOUTS[seed % len(LAYOUTS)], kind)
    events = Events(region, rng)
    for _ in range(FIRST_BODIES):
        events.write(rng.choice(region.up))
    # Each seed leaves some faults out, because one can hide what another would show.
    weights = ROUTINE | CLIENTS | {name: n for name, n in FAULTS.items() if rng.random() < 0.6}
    for name in rng.choices(list(weights), list(weights.values()), k=TURNS):
        getattr(events, name)(rng.choice(region.up))
    events.end_faults()
    return _come_to_rest(region)


def run_rival_drops(seed, kind=Keeper):
    """A body has one copy too many, and each of its nodes thinks that its own is the spare."""
    rng = random.Random(seed)
    region = KeeperRegion(LAYOUTS[seed % len(LAYOUTS)], kind)
    region.write(region.up[0], UNIT_BYTES)
    [body] = region.needed
    for _ in range(RIVALRIES):
        spare = rng.choice([node for node in region.up if not node.has(body)])
        spare.store(body)
        spare.confirm(body)
        region.spread_news()
        rivals = [node for node in region.up if node.has(body)]
        for node in rivals:
            others = region.nodes_with(body) - {node.name}
            node.plan = Plan(members=tuple(m for m in node.plan.members if m.node_id in others))
        for node in rng.choices(rivals, k=12):
            all(node.advance(body) for _ in range(rng.choice((1, 2, 3, 20))))
        _come_to_rest(region)


def run_tight_rebuild(seed):
    """A node loses its files. It and another node have room for only some of them."""
    rng = random.Random(seed)
    region = KeeperRegion(LAYOUTS[seed % len(LAYOUTS)])
    events = Events(region, rng)
    for _ in range(3 * FIRST_BODIES):
        events.write(rng.choice(region.up))
    region.settle()
    emptied, tight, new = rng.sample(region.up, 3)
    emptied.files.clear()
    events.fill(emptied)
    events.fill(tight)
    events.restore(new)
    events.end_faults()
    return _come_to_rest(region)


def _come_to_rest(region):
    region.settle()
    region.check_room_is_used()
    for node in region.up:
        node.foreign_bytes = 0
    region.settle()
    region.check_all_in_place()
    return region


class Events:
    """Each befalls a node that is up."""

    def __init__(self, region, rng):
        self._region, self._rng = region, rng

    def _some_body(self):
        return self._rng.choice(list(self._region.sizes))

    def work(self, node):
        parts = self._rng.choice((1, 1, 2, 12))
        for body in self._rng.sample(list(self._region.sizes), FIRST_BODIES // 2):
            all(node.advance(body) for _ in range(parts))
        if len(self._region.up) > 1:
            self._region.end_leave(node)

    def hear(self, node):
        node.hear_of(self._rng.choice(list(self._region.nodes.values())))

    def read_map(self, node):
        node.plan = self._region.plan()

    def count(self, node):
        self._region.check_count(node)

    def write(self, node):
        size_bytes = int(UNIT_BYTES * 2 ** self._rng.uniform(-6, 1))
        self._region.write(node, size_bytes, is_async=self._rng.random() < 0.5)

    def delete(self, _):
        if (body := self._some_body()) in self._region.needed:
            self._region.needed.remove(body)

    def read(self, node):
        node.read(self._some_body())

    def scrub(self, node):
        for body in self._region.sizes:
            node.read(body)
        node.is_whole = True

    # Members

    def crash(self, node):
        self._region.happened["crash with a mark"] += bool(node.marks)
        node.running.clear()

    def stop(self, node):
        if len(self._region.up) > 2:
            self.crash(node)
            node.is_up = False

    def give_up(self, _):
        if not self._region.given_up and not (node := self._region.nodes[MOVING[0]]).is_leaving:
            self.stop(node)
            self._region.given_up = () if node.is_up else (node.name,)

    def start(self, _):
        self._region.given_up = ()
        for node in self._region.members:
            node.is_up = True

    def leave(self, node):
        if node.name in MOVING:
            node.is_leaving = True
            self.read_map(node)

    def change_map(self, node):
        self._region.is_by_size = not self._region.is_by_size
        self.read_map(node)

    # Disks and tables

    def _lose(self, node, body):
        self._region.losses[body] += node.has(body)
        node.unnoticed.add(body)

    def damage(self, node):
        if node.has(body := self._some_body()):
            self._lose(node, body)
            node.files[body].is_sound = False
            if self._rng.random() < 0.5:
                del node.files[body]

    def falsify_row(self, node):
        if node.rows.pop(body := self._some_body(), None) is None:
            node.rows[body] = self._rng.choice([disk for disk in node.disks if not disk.is_dead])
            node.unnoticed.add(body)

    def restore(self, node):
        """Its database knows nothing of the files until the next scrub."""
        self.crash(node)
        node.is_whole = False
        for lost in (node.rows, node.marks, node.protected, node.sent):
            lost.clear()

    def fill(self, node):
        """Other files take all room, or nearly all that a rebuild may use."""
        share = self._rng.choice((0, CLIENT_SHARE / 2, CLIENT_SHARE, CLIENT_SHARE + 0.01))
        node.foreign_bytes += max(0, node.room().free_bytes - int(share * node.size_bytes))

    def _swap_disk(self, node):
        """Add a disk, and return one that was in use."""
        in_use = [disk for disk in node.disks if disk.place is Place.DISK and not disk.is_dead]
        node.disks.append(Disk())
        return self._rng.choice(in_use)

    def drain_disk(self, node):
        self._swap_disk(node).place = Place.DRAINING_DISK

    def kill_disk(self, node):
        disk = self._swap_disk(node)
        for body in [body for body, file in node.files.items() if file.disk is disk]:
            self._lose(node, body)
            del node.files[body]
        disk.is_dead = True

    def tend_disks(self, node):
        """A dead disk is first noticed, then reported, and then replaced."""
        for disk in (disk for disk in node.disks if disk.is_dead):
            if disk.place is Place.DISK:
                disk.place = Place.FAILED_DISK
                node.unnoticed -= {body for body in node.rows if node.rows[body] is disk}
            elif not disk.is_reported:
                disk.is_reported = True
            else:
                disk.place = Place.REPLACED_DISK

    def end_faults(self):
        self.start(None)
        for node in self._region.up:
            for _ in range(3):
                self.tend_disks(node)
            self.scrub(node)
