"""Fetches the bodies that this node should have, from the first source that has each."""

import math
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress

from cluster import transport
from replication.bodies import (
    body_queue,
    body_requests,
    indexed_sizes,
    member_room,
    region_bodies,
    tiered_bodies,
)
from replication.bodies.census import body_states
from replication.bodies.core import body_steps
from replication.bodies.core.body_steps import BodyState, Place
from replication.bodies.core.node_room import Room
from replication.bodies.errors import TransferInterrupted
from replication.bodies.sources.source_order import Source
from replication.bodies.steps import backup_fetches, failed_disk_files, moves
from replication.bodies.steps.batch_pacing import Batch, error_text
from replication.bodies.transfers import span_streams
from replication.bodies.transfers.body_transfers import Pull
from replication.bodies.transfers.region_pulls import RegionPull
from replication.models import DamagedBody, HealingItem, StorageClass
from rs3gw.common import clock
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, disk_probes
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch, StorageError

NO_SOURCE = "no reachable node has it"
NO_ROOM = "this node has no room for it. Add a disk or a node, or delete objects."
NO_ROOM_SECONDS = 15.0
TIGHT_ROOM_BYTES = 4 * 2**30


def run(items: Sequence[HealingItem]) -> None:
    if member_room.own_room().rebuild_bytes < TIGHT_ROOM_BYTES:
        # The last probe of the disks may be older than the last batch.
        disk_probes.check_all()
    batch, view = Batch(items), body_states.current_view()
    states = body_states.still_wanted(batch.items, view)
    indexed_sizes.correct(states)
    fitting = _within_room(states, view.region.members[view.region.own].room)
    fetch = _Fetch(batch, fitting)
    attempts: Mapping[Source, Sequence[Callable[[], None]]] = {
        # A search of disks costs seeks, so it comes after the members that the census names.
        Source.MEMBERS: (
            fetch.from_counted_members,
            fetch.from_own_disks,
            fetch.from_other_members,
        ),
        Source.STORAGE_CLASSES: (fetch.from_storage_classes,),
        Source.BACKUPS: (fetch.from_backups,),
        Source.REGIONS: (fetch.from_regions,),
    }
    with suppress(TransferInterrupted):
        for attempt in (one for source in Source for one in attempts.get(source, ())):
            if fetch.problems and not batch.is_halted():
                attempt()
    if not batch.is_halted():
        counted = {i for i in fetch.problems if body_steps.live_copies(states[i], view.region)}
        body_queue.record_failures({i: fetch.problems.pop(i) for i in counted}, gives_up=False)
        body_queue.record_failures(fetch.problems)
    body_queue.postpone(states.keys() - fitting.keys(), NO_ROOM_SECONDS, NO_ROOM)


def _within_room(
    states: Mapping[HealingItem, BodyState], room: Room
) -> dict[HealingItem, BodyState]:
    """Return the items that fit together."""
    fitting, taken_bytes = {}, 0
    for item, state in states.items():
        if state.is_small or taken_bytes + item.size_bytes <= body_steps.room_for(state, room):
            fitting[item] = state
            taken_bytes += item.size_bytes
    return fitting


class _Fetch:
    """One attempt at some items; `problems` has those that have not arrived."""

    def __init__(self, batch: Batch, states: Mapping[HealingItem, BodyState]) -> None:
        self._batch, self._states = batch, states
        self._peers = {node.node_id: node for node in body_requests.reachable_peers()}
        self.problems = dict.fromkeys(states, NO_SOURCE)

    def from_counted_members(self) -> None:
        self._from_members({i: self._peers.keys() & self._states[i].nodes for i in self.problems})

    def from_other_members(self) -> None:
        """Tables may be wrong or incomplete, so the other members look on their disks."""
        peers = list(self._peers.values())
        answers = body_requests.fetch_inventories(peers, _bodies_of(self.problems))
        self._from_members(
            {
                item: {name for name, answer in answers.items() if item.sha256 in answer.present}
                - self._states[item].nodes
                for item in self.problems
            }
        )

    def _from_members(self, untried: Mapping[HealingItem, set[str]]) -> None:
        while not self._batch.is_halted() and any(untried[item] for item in self.problems):
            shares: dict[str, list[HealingItem]] = defaultdict(list)
            for item in (item for item in self.problems if untried[item]):
                source = min(sorted(untried[item]), key=lambda name: len(shares.get(name, ())))
                untried[item].remove(source)
                shares[source].append(item)
            clients = {name: transport.client(self._peers[name]) for name in shares}
            self._pull({Pull(clients[n], _bodies_of(some)): some for n, some in shares.items()})

    def from_own_disks(self) -> None:
        """A failed disk may still be readable, and the table may lack a file."""
        failed = [item for item in self.problems if self._states[item].place is Place.FAILED_DISK]
        self._batch.run_side_by_side(failed, moves.rescue, self._record_arrivals)
        for item in (item for item in list(self.problems) if not self._batch.is_halted()):
            searches = self._states[item].place is not Place.FAILED_DISK
            with suppress(OSError, StorageError):
                if body_locations.confirm(item.sha256, searches=searches) == item.size_bytes:
                    self._record_arrivals([item], counter="")

    def from_storage_classes(self) -> None:
        for item in list(self.problems) if StorageClass.objects.exists() else ():
            if self._batch.is_halted():
                return
            chunks = tiered_bodies.read(item.sha256, item.size_bytes, 0, item.size_bytes)
            try:
                paced = self._batch.pace.paced(chunks, self._batch.is_halted)
                span_streams.store_whole(item.sha256, paced)
            except BodyMismatch:
                continue
            except StorageError as error:
                self.problems[item] = error.message
            else:
                self._record_arrivals([item])

    def from_backups(self) -> None:
        tried = backup_fetches.fetch(self._batch, _bodies_of(self.problems))
        self.problems |= {i: tried[i.sha256] for i in self.problems if tried.get(i.sha256)}
        self._record_arrivals([item for item in self.problems if tried.get(item.sha256) == ""])

    def from_regions(self) -> None:
        for source in region_bodies.find(_bodies_of(self.problems)):
            items = [item for item in self.problems if item.sha256 in source.present]
            if items and not self._batch.is_halted():
                self._pull({RegionPull(source, _bodies_of(items)): items}, source.bytes_per_second)

    def _pull(
        self, pulls: Mapping[Pull, Sequence[HealingItem]], peer_bytes_per_second: float = math.inf
    ) -> None:
        by_hash = {item.sha256: item for item in self.problems}

        def record(stored: Sequence[Body]) -> None:
            self._record_arrivals([by_hash[sha256] for sha256, _ in stored])

        self._batch.transfer(list(pulls), record, peer_bytes_per_second)
        for pull, items in pulls.items():
            for item in (item for item in items if item in self.problems):
                why = pull.failed.get(item.sha256)
                self.problems[item] = f"{pull.client.name} {why}" if why else error_text(pull)

    def _record_arrivals(self, items: Collection[HealingItem], counter: str = "fetched") -> None:
        def write() -> None:
            body_queue.finish(items, counter)
            damaged = DamagedBody.objects.filter(sha256__in=[item.sha256 for item in items])
            damaged.filter(repaired_at=None).update(repaired_at=clock.utcnow())

        if items:
            failed_disk_files.forget_small(items)
            commit.run(write)
        for item in items:
            del self.problems[item]


def _bodies_of(items: Iterable[HealingItem]) -> list[Body]:
    return [(item.sha256, item.size_bytes) for item in items]
