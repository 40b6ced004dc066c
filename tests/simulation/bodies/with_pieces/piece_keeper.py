"""A node with several files of a body. At each `yield` others act, and it may crash."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import partial

from rs3gw.bodies.core import body_steps, copy_tally, copy_targets, holdings
from rs3gw.bodies.core.body_facts import (
    COUNTED_PLACES,
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from rs3gw.bodies.core.body_placement import Load, NodeView
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.node_room import UNREPORTED_SHARE, Room
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, WHOLE
from tests.simulation.bodies.layouts import UNIT_BYTES
from tests.simulation.bodies.with_pieces.true_protection import Found


@dataclass(eq=False)
class Disk:
    """`files` says whether each piece of each body is sound; see also `keeper.Disk`."""

    number: int
    size_bytes: int
    used_bytes: int = 0
    foreign_bytes: int = 0
    files: dict = field(default_factory=lambda: defaultdict(dict))
    is_dead: bool = False
    place: Place = Place.DISK
    is_reported: bool = False

    def room(self):
        return Room(max(0, self.size_bytes - self.used_bytes - self.foreign_bytes), self.size_bytes)


class PieceKeeper:
    def __init__(self, region, name, zone):
        self.region, self.name, self.zone = region, name, zone
        self.is_up, self.is_leaving, self.disks = True, False, []
        # Its database, by body. `requests` has a step and a disk, `sent` when a handover began.
        self.rows, self.marks, self.requests, self.sent = defaultdict(dict), {}, {}, {}
        self.plan, self.members, self.tables, self.protected = None, {}, {}, set()
        self.is_whole, self.running = True, {}

    # The disks

    def add_disk(self, units):
        self.disks.append(Disk(len(self.disks), units * UNIT_BYTES))

    @property
    def in_use(self):
        return [disk for disk in self.disks if disk.place is Place.DISK]

    def room(self):
        rooms = [disk.room() for disk in self.in_use]
        return Room(sum(r.free_bytes for r in rooms), sum(r.total_bytes for r in rooms))

    def sound_files(self, body):
        files = ((disk, *file) for disk in self.disks for file in disk.files[body].items())
        return {Found(self.name, id(disk), piece) for disk, piece, is_sound in files if is_sound}

    def disks_with_room(self, size_bytes, room_bytes=lambda room: room.free_bytes):
        disks = [d for d in self.in_use if not d.is_dead and size_bytes <= room_bytes(d.room())]
        return self.region.rng.sample(disks, len(disks))

    def store(self, body, piece, disk):
        if not disk.is_dead:
            self.remove(body, piece, disk)
            disk.files[body][piece] = True
            disk.used_bytes += self.region.sizes[body] // piece.k

    def remove(self, body, piece, disk):
        if disk.files[body].pop(piece, None) is not None:
            disk.used_bytes -= self.region.sizes[body] // piece.k

    def record(self, body, piece, disk):
        """A file of that name on another disk is deleted."""
        if piece in disk.files[body]:
            before, self.rows[body][piece] = self.rows[body].get(piece, disk), disk
            if before is not disk:
                self.remove(body, piece, before)

    def receive(self, body, copies=1):
        disks = self.disks_with_room(self.region.sizes[body])[:copies]
        for number, disk in enumerate(disks):
            self.store(body, piece := WHOLE._replace(number=number), disk)
            self.record(body, piece, disk)

    def read(self, body, piece):
        """Correct a row by its disk; that of a dead disk stays. A body has one request at most."""
        disk = self.rows[body].get(piece)
        if disk is None or disk.is_dead:
            return False
        if piece not in disk.files[body]:
            del self.rows[body][piece]
        elif not disk.files[body][piece] and not self._suspect(body):
            self.requests[body] = Step.CHECK, disk
        return disk.files[body].get(piece, False)

    def read_all(self, body):
        read = [piece for piece in list(self.rows[body]) if self.read(body, piece)]
        return [Found(self.name, None, piece) for piece in read]

    def scrub(self, body):
        self.read_all(body)
        for disk, piece in [(d, p) for d in self.disks for p in d.files[body]]:
            if not self.read(body, piece):
                self.record(body, piece, disk)
                self.read(body, piece)
            elif self.rows[body][piece] is not disk:
                self.remove(body, piece, disk)

    # What it knows

    def _suspect(self, body):
        step, disk = self.requests.get(body, (None, None))
        return disk if step is Step.CHECK else None

    def counted(self, body):
        rows, suspect = self.rows[body].items(), self._suspect(body)
        return {p: d for p, d in rows if d.place in COUNTED_PLACES and d is not suspect}

    def believed_files(self, body):
        return {Found(self.name, id(disk), piece) for piece, disk in self.counted(body).items()}

    def unreported(self, body):
        rows = self.rows[body].items()
        return {p: d for p, d in rows if d.place not in COUNTED_PLACES and not d.is_reported}

    def holding(self, rows):
        return holdings.holding_of({piece: disk.number for piece, disk in rows.items()})

    def as_member(self):
        signs = {Place.DISK: 1, Place.FAILED_DISK: -1}
        return NodeView(
            node_id=self.name,
            zone=self.zone,
            is_leaving=self.is_leaving,
            failed_since=0.0 if self.name in self.region.given_up else None,
            size_bytes=self.room().total_bytes,
            disks=tuple(signs[d.place] * d.size_bytes for d in self.disks if d.place in signs),
        )

    def table(self):
        return {
            body: self.holding(self.counted(body) | self.unreported(body)) for body in self.rows
        }

    def state(self, more_share=0.0):
        room = self.room()
        more_bytes = int(more_share * room.total_bytes) if room.free_bytes else 0
        return {
            "zone": self.zone or self.name,
            "room": Room(room.free_bytes + more_bytes, room.total_bytes),
            "is_up": self.is_up,
            "is_known": self.is_whole,
            "is_leaving": self.is_leaving,
        }

    def tell(self, others):
        # Small changes of the room are never reported.
        table, state = self.table(), self.state(UNREPORTED_SHARE)
        for other in others:
            other.members[self.name] = state
            if self.is_up:
                other.tables[self.name] = table

    def _held(self, body):
        return {name: table[body] for name, table in self.tables.items() if table.get(body)}

    def _region_state(self):
        plan, states = self.plan.protection, self.members | {self.name: self.state()}
        return RegionState(
            own=self.name,
            members={
                name: MemberState(**states[name], working_disks=plan.working_disks.get(name, 0))
                for name in (self.name, *(member.node_id for member in self.plan.members))
            },
            factor=plan.factor,
            copies=plan.copies,
            node_copies=plan.node_copies,
            k=plan.scheme.k if plan.scheme else 1,
            devices={disk.number: disk.room() for disk in self.in_use},
        )

    def view(self, body):
        """Like `body_states.read`."""
        region, rows = self._region_state(), self.rows[body]
        held = self._held(body) | {self.name: self.holding(self.counted(body))}
        held = {name: holding for name, holding in held.items() if holding}
        must_send = self.is_leaving and body not in self.sent
        step, disk = self.requests.get(body, (Step.SEND if must_send else None, None))
        state = BodyState(
            size_bytes=self.region.sizes[body],
            use=Use.NEEDED if body in self.region.needed else Use.UNUSED,
            held=held,
            files={piece: OwnFile(str(d.number), d.number, d.place) for piece, d in rows.items()},
            order=self.plan.holders(body, 0),
            slots=self.plan.protection.slots(body)
            if self.region.sizes[body] >= CODED_BYTES_MIN
            else (),
            was_protected=body in self.protected,
            requested=step,
            requested_disk=str(disk.number) if disk else "",
        )
        if body not in self.protected and Decision(state, region).wanted.is_protected:
            self.protected.add(body)
        return state, region

    def tally(self, body):
        """Count one body alone, so that no other can hide an error."""
        return copy_tally.Tally(
            own=self.name,
            wanted_copies=copy_tally.wanted_copies(self.plan, 0),
            node_copies=self.plan.protection.node_copies,
            groups={holdings.group_of(self._held(body)): Load(1)},
            live=frozenset(name for name, state in self.members.items() if state["is_up"]),
            doubtful=Counter(n.name for n in self.region.up for _ in n.unreported(body)),
        )

    # Its steps

    def advance(self, body):
        """Do the next part of a step; return whether the step goes on."""
        if next(self.running.setdefault(body, self._work_on(body)), "ended"):
            del self.running[body]
        return body in self.running

    def _work_on(self, body):
        step = body_steps.decide(*(view := self.view(body)))
        if body in self.requests and step is not self.requests[body][0]:
            del self.requests[body]
        if body in self.marks and step not in (Step.CHECK, Step.SEND):
            step = Step.DROP
        if step not in (Step.KEEP, Step.WATCH, Step.WAIT):
            self.region.happened[step] += 1
            yield from getattr(self, f"_{step}")(body, *view) or ()

    def _fetch(self, body, state, region):
        disks = self._disks_for_new(state, region)
        files = [(self, *file) for file in disks.items()]
        for name, missing in Decision(state, region).to_make_for_others.items():
            if (node := self.region.nodes.get(name)) and node.is_up:
                files += [(node, *file) for file in node.disks_for_sent(body, missing).items()]
        yield
        for node, piece, disk in files if self.region.read(body) else ():
            if node.is_up and (node is self or piece not in node.rows[body]):
                node.store(body, piece, disk)
                yield
                node.record(body, piece, disk)
        if state.requested is Step.FETCH and not self._suspect(body):
            self.requests.pop(body, None)

    def disks_for_sent(self, body, missing):
        k, rows = missing[0].k, self.rows[body].items()
        taken = [disk for piece, disk in rows if piece.k == k]
        roomy = self.disks_with_room(self.region.sizes[body] // k, lambda room: room.rebuild_bytes)
        return dict(zip(missing, (disk for disk in roomy if disk not in taken), strict=False))

    def _disks_for_new(self, state, region):
        work = Decision(state, region)
        if work.wanted.is_plain or not work.present.live_copies:
            fits = state.size_bytes <= copy_targets.room_for(state, self.room())
            disks = self.disks_with_room(state.size_bytes)
            return {WHOLE: disks[0]} if fits and disks else {}
        k, choices = work.to_make[0].k, work.devices_for(work.to_make[0])
        roomy = self.disks_with_room(state.size_bytes // k, partial(work.room.usable_bytes, k))
        disks = [disk for devices in choices for disk in roomy if disk.number in devices]
        return dict(zip(work.to_make, disks, strict=False))

    def _check(self, body, *_):
        for piece, disk in list(self.rows[body].items()):
            if disk.files[body].get(piece) is False:
                self.remove(body, piece, disk)
                yield
            self.read(body, piece)
        self.requests[body] = Step.FETCH, None

    def _move(self, body, state, region):
        began, piece, devices = self.region.moment(body), WHOLE, region.devices
        if not (work := Decision(state, region)).wanted.is_plain:
            piece, devices = work.to_move, next(filter(None, work.devices_for(work.to_move)))
        self.requests.pop(body, None)
        roomy = self.disks_with_room(state.size_bytes // piece.k, lambda room: room.rebuild_bytes)
        disks = [d for d in roomy if d.number in devices and d is not self.rows[body][piece]]
        yield
        if disks and self.is_whole and self.read(body, piece):
            # No node can keep a file away from one of which it does not know.
            unknown = self.sound_files(body) - self.believed_files(body)
            with self.region.keeping_protection(self, body, began, region, unknown):
                self.store(body, piece, disks[0])
                self.record(body, piece, disks[0])

    def _forget(self, body, *_):
        rows = self.rows[body].items()
        self.rows[body] = {piece: disk for piece, disk in rows if disk.place in COUNTED_PLACES}

    def _delete(self, body, *_):
        assert body not in self.region.needed, f"lowered: {self.name} deletes {body}"
        for piece, disk in list(self.rows[body].items()):
            self.remove(body, piece, disk)
            yield
            self.read(body, piece)

    def _drop(self, body, *view):
        began, self.marks[body] = self.region.moment(body), _spare(*view)
        yield
        confirmed = yield from self._ask(body, _wanted(*self.view(body)))
        spare = _spare(*(view := self.view(body)))
        if spare <= self.marks[body] and Decision(*view).may_drop(confirmed):
            for piece in sorted(spare):
                yield
                if disk := self.rows[body].get(piece):
                    with self.region.keeping_protection(self, body, began, view[1]):
                        self.remove(body, piece, disk)
                    yield
                    self.read(body, piece)
        yield
        del self.marks[body]

    def _send(self, body, state, region):
        began, wanted = self.region.moment(body), _wanted(state, region, only_up=True)
        work = Decision(state, region)
        for node in map(self.region.nodes.get, wanted) if work.wanted.is_plain else ():
            if node.is_up and not node.read(body, WHOLE) and self.read(body, WHOLE):
                node.receive(body)
            yield
        confirmed = yield from self._ask(body, wanted)
        has_copies = sum(map(len, confirmed.values())) >= work.wanted.copy_count
        if has_copies if work.wanted.is_plain else work.is_proven_by(confirmed):
            self.sent[body] = began, region

    def _ask(self, body, wanted):
        confirmed = {}
        for name, files in wanted.items():
            if (node := self.region.nodes.get(name)) and node.is_up:
                confirmed[name] = yield from node.prove(body, files)
            yield
        return confirmed

    def staying(self, body, files):
        is_doubtful = self.is_leaving or self._suspect(body)
        return [] if is_doubtful else [one for one in files if one not in self.marks.get(body, ())]

    def prove(self, body, files):
        """Of the files on one disk, only one counts."""
        staying = self.staying(body, files)
        yield
        return {
            self.rows[body][piece]: piece for piece in staying if self.read(body, piece)
        }.values()


def _spare(state, region):
    return set(Decision(state, region).spare)


def _wanted(state, region, **options):
    if not (wanted := Decision(state, region).wanted).is_plain:
        return wanted.files
    return {name: [WHOLE] for name in copy_targets.targets(state, region, **options)}
