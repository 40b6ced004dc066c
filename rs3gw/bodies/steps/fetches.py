"""Fetches the bodies that this node should have, each from the first source that has it.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. Each missing body is an item in the repair queue,
and the item's column `disk` names the worker that fetches it.

A new item has no `disk`. It is assigned to the disk of the member from which it will be read, or to
`OTHER_SOURCES`. So a slow source delays only its own files. Pieces, and copies that no member can
send as they are, go to `coding.WORKER`.
"""

import math
import threading
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import peer_threads
from replication.models import DamagedBody, HealingItem, StorageClass
from rs3gw.bodies import (
    body_queue,
    body_requests,
    indexed_sizes,
    region_bodies,
    tiered_bodies,
)
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core.body_facts import BodyState, Place, RegionState
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.present_files import strength
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.bodies.sources import member_disks, piece_places, piece_reads
from rs3gw.bodies.sources.member_disks import MemberDisk
from rs3gw.bodies.sources.source_order import Source
from rs3gw.bodies.steps import (
    backup_fetches,
    coding,
    failed_disk_files,
    fetch_room,
    moves,
)
from rs3gw.bodies.steps.batch_pacing import Batch, error_text
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.body_transfers import Pull
from rs3gw.bodies.transfers.region_pulls import RegionPull
from rs3gw.common import clock
from rs3gw.storage import commit
from rs3gw.storage.core.pieces import are_enough
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch, StorageError

NO_SOURCE = "no reachable node has it"
OTHER_SOURCES = "other"
# A large region has more disks than one node can keep busy.
BATCHES_MAX = 32
SLOT_WAIT_SECONDS = 10.0
# A fetch is postponed by this time if members have pieces that they have not reported yet.
UNREPORTED_SECONDS = 10.0
# By the number of copies, so that no batch waits for a less urgent one.
_slots = [threading.BoundedSemaphore(BATCHES_MAX) for _ in range(body_queue.COPIES_MAX + 1)]


def run(items: Sequence[HealingItem]) -> None:
    """Fetch the first items. They stay due while too many batches run."""
    slots = _slots[items[0].live_copies]
    peer_threads.release_database()
    if not items[0].disk:
        _run_batch(items)
    elif items[0].disk == coding.WORKER:
        coding.run(items, _finish)
    elif slots.acquire(timeout=SLOT_WAIT_SECONDS):
        try:
            _run_batch(items)
        finally:
            slots.release()


def _run_batch(items: Sequence[HealingItem]) -> None:
    batch, view = Batch(items), body_states.current_view()
    decisions = body_states.still_wanted(batch.items if items[0].disk else items, view)
    computed = [item for item, one in decisions.items() if coding.is_needed(one, view.region)]
    body_queue.assign_disks(dict.fromkeys(computed, coding.WORKER))
    unreported = [item for item, one in decisions.items() if _awaits_reports(item.sha256, one)]
    body_queue.postpone(unreported, UNREPORTED_SECONDS)
    passed_on = {*computed, *unreported}
    states = {item: one.body for item, one in decisions.items() if item not in passed_on}
    peers = body_requests.reachable_peers()
    disks = member_disks.locate({item.sha256: one.nodes for item, one in states.items()}, peers)
    best = {i: next((disk.key for disk in disks[i.sha256]), OTHER_SOURCES) for i in states}
    body_queue.assign_disks({item: key for item, key in best.items() if key != item.disk})
    if ours := {item: state for item, state in states.items() if best[item] == item.disk}:
        indexed_sizes.correct(ours)
        with fetch_room.reserve(ours) as fitting:
            _Fetch(batch, fitting, peers, disks).run(view.region)


def _awaits_reports(sha256: str, decision: Decision) -> bool:
    """Return whether a new body only looks lost, because busy members report their pieces late."""
    body = decision.body
    if body.was_protected or body.requested or not body.slots or not decision.present.is_lost:
        return False
    at_members = [one.piece for one in piece_places.by_asking(sha256)]
    return bool(at_members) and are_enough([*decision.present.here, *at_members])


def _finish(items: Collection[HealingItem], counter: str = "fetched") -> None:
    def write() -> None:
        body_queue.finish(items, counter)
        damaged = DamagedBody.objects.filter(sha256__in=[item.sha256 for item in items])
        damaged.filter(repaired_at=None).update(repaired_at=clock.utcnow())

    if items:
        failed_disk_files.forget_small(items)
        commit.run(write)


class _Fetch:
    """One attempt at some items; `problems` has those that have not arrived."""

    def __init__(
        self,
        batch: Batch,
        states: Mapping[HealingItem, BodyState],
        peers: Sequence[NodeInfo],
        disks: Mapping[str, Sequence[MemberDisk]],
    ) -> None:
        self._batch, self._states, self._disks = batch, states, disks
        self._peers = {node.node_id: node for node in peers}
        self.problems = dict.fromkeys(states, NO_SOURCE)

    def run(self, region: RegionState) -> None:
        attempts: Mapping[Source, Sequence[Callable[[], None]]] = {
            # A search of disks costs seeks, so it comes after the members that the census names.
            Source.MEMBERS: (
                self.from_counted_members,
                self.from_own_disks,
                self.from_other_members,
            ),
            Source.ANY_PIECES: (self.from_any_pieces,),
            Source.STORAGE_CLASSES: (self.from_storage_classes,),
            Source.BACKUPS: (self.from_backups,),
            Source.REGIONS: (self.from_regions,),
        }
        with suppress(TransferInterrupted):
            for attempt in (one for source in Source for one in attempts.get(source, ())):
                if self.problems and not self._batch.is_halted():
                    attempt()
        if not self._batch.is_halted():
            counted = {
                i for i in self.problems if strength(self._states[i].held, region.up, region)
            }
            body_queue.record_failures({i: self.problems.pop(i) for i in counted}, gives_up=False)
            body_queue.record_failures(self.problems)

    def from_counted_members(self) -> None:
        self._from_members(self._disks)

    def from_other_members(self) -> None:
        """Tables may be wrong or incomplete, so the other members look on their disks."""
        peers = list(self._peers.values())
        answers = body_requests.fetch_inventories(peers, _bodies_of(self.problems))
        found = {
            item.sha256: {name for name, one in answers.items() if item.sha256 in one.present}
            - self._states[item].nodes
            for item in self.problems
        }
        self._from_members(member_disks.locate(found, peers))

    def _from_members(self, disks: Mapping[str, Sequence[MemberDisk]]) -> None:
        for rank in range(len(self._peers)):
            shares: dict[MemberDisk, list[HealingItem]] = defaultdict(list)
            for item in (item for item in self.problems if rank < len(disks[item.sha256])):
                shares[disks[item.sha256][rank]].append(item)
            if not shares or self._batch.is_halted():
                return
            clients = {disk: transport.client(self._peers[disk.node_id]) for disk in shares}
            self._pull({Pull(clients[d], _bodies_of(some), d): some for d, some in shares.items()})

    def from_own_disks(self) -> None:
        """A failed disk may still be readable, and the table may lack a file."""
        failed = [item for item in self.problems if self._states[item].place is Place.FAILED_DISK]
        self._batch.run_side_by_side(failed, moves.rescue, self._record_arrivals)
        for item in (item for item in list(self.problems) if not self._batch.is_halted()):
            searches = self._states[item].place is not Place.FAILED_DISK
            with suppress(OSError, StorageError):
                if body_locations.confirm(item.sha256, searches=searches) == item.size_bytes:
                    self._record_arrivals([item], counter="")

    def from_any_pieces(self) -> None:
        """Those on failed disks, and those that the census lacks, may be enough."""

        def read(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
            own = piece_places.in_folders(body_locations.search_pieces(sha256))
            span = Span(sha256, size_bytes, start, length)
            return piece_reads.read(span, own + piece_places.by_asking(sha256))

        coded = [item for item in self.problems if not self._states[item].has_only_first_copies]
        self._from_reader(
            coded, read, lambda body, chunks: span_streams.store_whole(body[0], chunks)
        )

    def from_storage_classes(self) -> None:
        if StorageClass.objects.exists():
            self._from_reader(list(self.problems), tiered_bodies.read, arriving_bodies.restore)

    def _from_reader(
        self,
        items: Sequence[HealingItem],
        read: Callable[[str, int, int, int], Iterator[bytes]],
        store: Callable[[Body, Iterable[bytes]], object],
    ) -> None:
        for item in items:
            if self._batch.is_halted():
                return
            chunks = read(item.sha256, item.size_bytes, 0, item.size_bytes)
            try:
                paced = self._batch.pace.paced(chunks, self._batch.is_halted)
                store((item.sha256, item.size_bytes), paced)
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
                pull = RegionPull(source, _bodies_of(items), arriving_bodies.PULLED_FROM_REGION)
                self._pull({pull: items}, source.bytes_per_second)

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
        _finish(items, counter)
        for item in items:
            del self.problems[item]


def _bodies_of(items: Iterable[HealingItem]) -> list[Body]:
    return [(item.sha256, item.size_bytes) for item in items]
