"""Stores the bodies of a backup file, while the database of this node is being replaced.

The placer needs a running node. So this plans and writes the files as that does, but records none:
the backup's tables are not migrated yet, and the disks are indexed at the end.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path

from django.conf import settings
from django.db.models import Q, Sum

from cluster import selectors as cluster
from replication.repair.placement import map_versions
from replication.repair.protection import protection_goal
from rs3gw.backup.disk_restore import SurvivingFiles
from rs3gw.bodies import body_holders, member_room
from rs3gw.bodies.core import piece_room, write_plans
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.write_plans import CopyRule, Obstacles, WritePlanner
from rs3gw.storage import rows
from rs3gw.storage.core import erasure_code
from rs3gw.storage.core.file_segments import Cutter, Gatherer
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, WHOLE, Block, Piece
from rs3gw.storage.disks import blobs, body_locations, s3_bodies, segment_writes
from rs3gw.storage.disks.incoming_files import no_disk_error
from rs3gw.storage.disks.segment_writes import TemporaryFile, Terms
from rs3gw.storage.errors import BodyStoreDown, StorageFull
from rs3gw.storage.models import ObjectVersion


class RestoredBodies:
    """Takes the bodies in the order of their hashes, after all rows."""

    def __init__(self, node_id: str) -> None:
        self._node_id, self._surviving = node_id, SurvivingFiles()

    def is_on_disks(self, sha256: str) -> bool:
        return self._surviving.can_read(sha256)

    def store(self, sha256: str, chunks: Iterable[bytes]) -> None:
        """Raises `StorageFull`. If `chunks` raises, nothing of the body stays."""
        files = _Files(self._plan, self._node_id, sha256, self._surviving.disks_of(sha256))
        try:
            body = blobs.stage_raw(chunks, sink=files.receive)
            if body.inline is not None:
                rows.upsert_inline(sha256, body.inline)
            # The original may still use its S3 body store, so nothing is written there yet.
            elif not _is_in_s3_body_store(sha256):
                files.install(body.sha256_hex)
        finally:
            files.discard()

    @cached_property
    def _plan(self) -> Plan | None:
        """Return None if each body is to have one whole copy, which the queue then protects.

        A member cannot reach the others before it has started. And where the protected files would
        not fit, it is better to have all objects than to protect some.
        """
        goal = protection_goal.read_uncached()
        if goal is None or settings.RS3GW_BODY_STORE == "s3" or cluster.has_other_members():
            return None
        piece_map = map_versions.MAPS.read(map_versions.PIECES)
        plan = body_holders.plan_if_alone(self._node_id, goal, piece_map)
        return plan if plan.pieces and _has_room_for_all(plan.pieces) else None


def _has_room_for_all(plan: PiecePlan) -> bool:
    is_large = Q(size_bytes__gte=CODED_BYTES_MIN)
    is_in_file = Q(size_bytes__gt=settings.RS3GW_INLINE_BODY_MAX_BYTES)
    sizes = ObjectVersion._base_manager.aggregate(
        all=Sum("size_bytes", filter=is_in_file, default=1),
        large=Sum("size_bytes", filter=is_large & is_in_file, default=0),
    )
    free_bytes = [room.free_bytes for room in member_room.own_devices().values()]
    machines = piece_room.with_disks(plan.machines, plan.machines[0].node_id, free_bytes)
    large_share = float(sizes["large"] / sizes["all"])
    return bool(sizes["all"] <= piece_room.storable_bytes(plan, machines, large_share))


def _is_in_s3_body_store(sha256: str) -> bool:
    try:
        return settings.RS3GW_BODY_STORE == "s3" and s3_bodies.is_intact(sha256)
    except BodyStoreDown:
        return False


class _Files:
    """The files of one body. They replace its damaged ones, on the disks in `damaged`."""

    def __init__(
        self, plan: Plan | None, node_id: str, sha256: str, damaged: Mapping[Piece, str]
    ) -> None:
        self._plan, self._node_id, self._damaged = plan, node_id, damaged
        self._terms = Terms(name=sha256, file_bytes=0)
        self._gatherer = Gatherer()
        self._cutter: Cutter | None = None
        self._temporary: Mapping[Piece, TemporaryFile] = {}

    def receive(self, chunks: Iterator[bytes]) -> None:
        for chunk in chunks:
            for some in self._gatherer.add(chunk):
                self._write(some)

    def install(self, sha256: str) -> None:
        self._write(self._gatherer.rest, sha256)
        try:
            for piece, file in self._temporary.items():
                if (folder := body_locations.folder_of(file.disk)) is None:
                    raise no_disk_error()
                blobs.move_into_place(folder, Path(file.path_in(folder)), piece.file_name(sha256))
        except OSError as error:
            raise StorageFull.because("The body cannot be moved into place", error) from error
        self._temporary = {}

    def discard(self) -> None:
        segment_writes.discard(self._temporary.values())

    def _write(self, chunks: Sequence[Block], sha256: str = "") -> None:
        if self._cutter is None:
            self._cutter = cutter = Cutter(self._wanted(), self._terms.name, 0)
            segment = cutter.cut(chunks, sha256)
            written = segment_writes.begin(segment, cutter.files, self._terms, self._damaged)
        else:
            segment = self._cutter.cut(chunks, sha256)
            written = segment_writes.append(segment, self._temporary, self._terms)
        self._temporary = written.files
        if len(written.files) < self._cutter.k:
            error = written.error or no_disk_error()
            raise StorageFull.because("The body cannot be written", error)

    def _wanted(self) -> Sequence[Piece]:
        """The first segment shows whether the body is large enough to be coded."""
        if self._plan is None:
            return [WHOLE]
        size_bytes = self._gatherer.size_bytes
        planner = WritePlanner(
            plan=self._plan,
            own=self._node_id,
            name=self._terms.name,
            size_bytes=size_bytes,
            k=write_plans.code_for(self._plan, size_bytes) if erasure_code.works() else 1,
            factor=1,
            rule=CopyRule(1),
            obstacles=Obstacles(),
            is_accepted=True,
        )
        return planner.next_files({}).get(self._node_id, [WHOLE])
