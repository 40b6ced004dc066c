"""A node that does what `body_steps` decides. At each `yield` others act, and it may crash."""

from collections import Counter
from dataclasses import dataclass
from itertools import count

from rs3gw.bodies.core import body_facts, body_steps, copy_tally, copy_targets
from rs3gw.bodies.core.body_facts import (
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.holdings import ONE_COPY
from rs3gw.bodies.core.node_room import UNREPORTED_SHARE, Room
from rs3gw.storage.core.pieces import WHOLE

DISKS = 2


@dataclass(eq=False)
class Disk:
    """`place` is what its node knows about it, and `is_reported` whether its loss is published."""

    is_dead: bool = False
    place: Place = Place.DISK
    is_reported: bool = False


@dataclass
class File:
    disk: Disk
    is_sound: bool = True


class Keeper:
    def __init__(self, region, view):
        self.region, self.name, self.zone = region, view.node_id, view.zone or view.node_id
        self.size_bytes, self.foreign_bytes = view.size_bytes, 0
        self.is_up, self.is_leaving = True, False
        self.disks, self.files, self._turns = [Disk() for _ in range(DISKS)], {}, count()
        # Its database. `sent` has the losses of each body before its handover began.
        self.rows, self.is_whole, self.marks, self.requests, self.sent = {}, True, set(), {}, {}
        self.plan, self.members, self.tables, self.protected = None, {}, {}, set()
        self.running = {}
        # For the laws alone: copies that are lost without a sign.
        self.unnoticed = set()

    # The disks

    def has(self, body):
        file = self.files.get(body)
        return file is not None and file.is_sound and not file.disk.is_dead

    def room(self):
        used_bytes = self.foreign_bytes + sum(map(self.region.sizes.get, self.files))
        return Room(max(0, self.size_bytes - used_bytes), self.size_bytes)

    def store(self, body):
        disks = [disk for disk in self.disks if disk.place is Place.DISK and not disk.is_dead]
        if self.is_up and disks and self.region.sizes[body] <= self.room().free_bytes:
            self.files[body] = File(disks[next(self._turns) % len(disks)])

    def confirm(self, body):
        """Correct a row by the disk; that of a dead disk stays."""
        file, disk = self.files.get(body), self.rows.get(body)
        if file is not None and not file.disk.is_dead:
            self.rows[body] = file.disk
        elif disk is not None and not disk.is_dead:
            del self.rows[body]
            self.unnoticed.discard(body)

    def read(self, body):
        self.confirm(body)
        if body in self.rows and not self.rows[body].is_dead:
            self.unnoticed.discard(body)
            if not self.has(body):
                self.requests[body] = Step.CHECK
        return self.has(body)

    # What it knows

    def table(self):
        counted = {body for body, disk in self.rows.items() if not disk.is_reported}
        return {body for body in counted if self.requests.get(body) is not Step.CHECK}

    def unreported(self):
        return sum(self.rows[body].place not in body_facts.COUNTED_PLACES for body in self.table())

    def hear_of(self, other):
        if other.is_up:
            self.tables[other.name] = other.table()
        room = other.room()
        if other is not self:
            # Small changes are never reported.
            more_bytes = int(UNREPORTED_SHARE * room.total_bytes) if room.free_bytes else 0
            room = Room(room.free_bytes + more_bytes, room.total_bytes)
        self.members[other.name] = MemberState(
            zone=other.zone,
            room=room,
            is_up=other.is_up,
            is_known=other.is_whole,
            is_leaving=other.is_leaving,
        )

    def _nodes_with(self, body):
        return frozenset(name for name, table in self.tables.items() if body in table)

    def view(self, body):
        self.hear_of(self)
        names = {self.name, *(member.node_id for member in self.plan.members)}
        members = {name: self.members[name] for name in names}
        region = RegionState(own=self.name, members=members, factor=self.region.factor)
        place = self.rows[body].place if body in self.rows else Place.NOWHERE
        nodes = self._nodes_with(body)
        nodes = nodes if place in body_facts.COUNTED_PLACES else nodes - {self.name}
        must_send = self.is_leaving and body not in self.sent
        state = BodyState(
            size_bytes=self.region.sizes[body],
            use=Use.NEEDED if body in self.region.needed else Use.UNUSED,
            held=dict.fromkeys(nodes, ONE_COPY),
            files={} if place is Place.NOWHERE else {WHOLE: OwnFile("", 0, place)},
            order=self.plan.holders(body, 0),
            was_protected=body in self.protected,
            requested=self.requests.get(body, Step.SEND if must_send else None),
        )
        if Decision(state, region).wanted.is_protected:
            self.protected.add(body)
        return state, region

    def tally(self):
        groups = Counter(map(self._nodes_with, self.region.needed))
        live = frozenset(name for name, member in self.members.items() if member.is_up)
        return copy_tally.Tally(
            own=self.name,
            wanted_copies=copy_tally.wanted_copies(self.plan, self.region.factor),
            groups={nodes: Load(bodies) for nodes, bodies in groups.items()},
            live=live,
            doubtful={name: self.region.nodes[name].unreported() for name in live},
        )

    # Its steps

    def advance(self, body):
        """Do the next part of a step; return whether the step goes on."""
        if next(self.running.setdefault(body, self._work_on(body)), "ended"):
            del self.running[body]
        return body in self.running

    def _work_on(self, body):
        step = body_steps.decide(*self.view(body))
        if step is not self.requests.get(body):
            self.requests.pop(body, None)
        if body in self.marks and step not in (Step.CHECK, Step.SEND):
            step = Step.DROP
        if step not in (Step.KEEP, Step.WATCH, Step.WAIT):
            self.region.happened[step] += 1
            yield
            yield from getattr(self, f"_{step}")(body) or ()

    def _fetch(self, body):
        fits = self.region.sizes[body] <= copy_targets.room_for(self.view(body)[0], self.room())
        if not self.read(body) and fits and any(node.read(body) for node in self.region.up):
            yield
            self.store(body)
            yield
            self.confirm(body)

    def _check(self, body):
        if not self.has(body):
            self.files.pop(body, None)
            yield
            self.rows.pop(body, None)
        self.requests[body] = Step.FETCH

    def _move(self, body):
        if self.read(body):
            self.store(body)
            self.confirm(body)

    def _forget(self, body):
        if body in self.rows and self.rows[body].is_dead:
            del self.rows[body]

    def _delete(self, body):
        assert body not in self.region.needed, f"lowered: {self.name} deletes {body}"
        self.files.pop(body, None)
        yield
        self.confirm(body)

    def _drop(self, body):
        losses = self.region.losses[body]
        self.marks.add(body)
        yield
        confirmed = yield from self._ask(body, copy_targets.targets(*self.view(body)))
        if Decision(*self.view(body)).may_drop({node: [WHOLE] for node in confirmed}):
            yield
            self.region.check_protection(self, body, losses)
            self.files.pop(body, None)
            self.unnoticed.add(body)
            yield
            self.confirm(body)
        yield
        self.marks.discard(body)

    def _send(self, body):
        losses, view = self.region.losses[body], self.view(body)
        targets = copy_targets.targets(*view, only_up=True)
        for node in map(self.region.nodes.get, targets):
            if node.is_up and not node.read(body) and self.read(body):
                node.store(body)
                node.confirm(body)
            yield
        confirmed = yield from self._ask(body, targets)
        if len(confirmed) >= Decision(*view).wanted.copy_count:
            self.sent[body] = losses

    def _ask(self, body, names):
        confirmed = []
        for node in map(self.region.nodes.get, names):
            if node.is_up and (yield from node.prove(body)) and node.is_up:
                confirmed.append(node.name)
            yield
        return confirmed

    def prove(self, body):
        is_staying = not self.is_leaving and body not in self.marks
        yield
        return is_staying and self.read(body)
