"""Writes the object contents from a backup to the disks, while a node is being restored.

A *body* is the contents of an object, named by its SHA-256. The restore (`backup.services`) passes
each body that the disks have lost to `RestoredBodies.store`. A small body goes into the database.
A larger body goes into files, in three steps:

1. `RestoredBodies._plan` decides, once for the whole restore, whether bodies get redundancy.
2. `_BodyWriter.receive` streams the body into temporary files. These are whole copies, or
   erasure-coded pieces of which any `k` restore the body.
3. `_BodyWriter.install` gives the files their final names.

A running node uses `bodies.placing` instead, which cannot work while the database is being
replaced. This module does not record in the database which disk has each file: the restored tables
still have the schema of the backup's release, and the restore scans the disks at its end anyway.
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
    """Stores the bodies of one restore.

    The caller must restore all database rows first. It should then pass the bodies sorted by hash,
    because `SurvivingFiles` caches the directory listings of one hash prefix at a time.
    """

    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        # The files that the disks still have from before the restore.
        self._surviving_files = SurvivingFiles()

    def is_on_disks(self, sha256: str) -> bool:
        """Return whether the disks still have a body intact, so that it need not be stored.

        One intact copy is enough. So are `k` intact pieces, but only if the operator has set a
        protection goal (how many disks or nodes may fail). Nothing would repair pieces otherwise.
        """
        return self._surviving_files.can_read(sha256)

    def store(self, sha256: str, chunks: Iterable[bytes]) -> None:
        """Store one body from its chunks. If `chunks` raises an error, no partial file is left.

        If some disks fail, the body may get fewer files than planned. That is no error as long as
        the written files are enough to read the body.

        Raises:
            StorageFull: The disks cannot take the body.
        """
        writer = _BodyWriter(
            self._plan, self._node_id, sha256, damaged=self._surviving_files.disks_of(sha256)
        )
        try:
            # This reads all chunks. A small body comes back in `body.inline`, and the chunks of a
            # large body are passed to `writer.receive`.
            body = blobs.stage_raw(chunks, sink=writer.receive)
            if body.inline is not None:
                rows.upsert_inline(sha256, body.inline)
            # A node may keep its bodies at an S3 endpoint, and a body that is intact there needs no
            # file. A body that is missing there goes to the disks: the restore writes nothing to
            # the endpoint, because the node from which the backup came may still be using it.
            elif not _is_in_s3_body_store(sha256):
                # `sha256_hex` is the hash that was computed from the chunks.
                writer.install(body.sha256_hex)
        finally:
            writer.discard()

    @cached_property
    def _plan(self) -> Plan | None:
        """The plan that says which copies or pieces a body gets; None for a single whole copy.

        The plan follows from the protection goal. It is None if:

        - no goal is set, or the node keeps its bodies at an S3 endpoint;
        - the node has peers, which it cannot reach before it has started;
        - the redundant files would not fit, as having all objects is better than protecting some.

        Where a goal is set, background repair adds the missing redundancy later.
        """
        goal = protection_goal.read_uncached()
        if goal is None or settings.RS3GW_BODY_STORE == "s3" or cluster.has_other_members():
            return None
        # The restored placement map, which says where the pieces of each body belong.
        placement_map = map_versions.MAPS.read(map_versions.PIECES)
        plan = body_holders.plan_if_alone(self._node_id, goal, placement_map)
        # This part of the plan has the erasure code and the number of copies that meet the goal.
        redundancy = plan.protection
        return plan if redundancy and _has_room_for_all(redundancy) else None


def _has_room_for_all(redundancy: PiecePlan) -> bool:
    """Return whether this node's disks can take all restored objects, with their redundancy."""
    # Only large bodies are erasure-coded. The other bodies in files are kept as whole copies.
    is_large = Q(size_bytes__gte=CODED_BYTES_MIN)
    is_in_file = Q(size_bytes__gt=settings.RS3GW_INLINE_BODY_MAX_BYTES)
    # `all` defaults to 1 to avoid a division by zero below. `_base_manager` filters out no rows.
    sizes = ObjectVersion._base_manager.aggregate(
        all=Sum("size_bytes", filter=is_in_file, default=1),
        large=Sum("size_bytes", filter=is_large & is_in_file, default=0),
    )
    # The plan's only machine is this node.
    own_node_id = redundancy.machines[0].node_id
    # `storable_bytes` computes how many bytes of objects fit on empty disks of given sizes. So the
    # free space of each file system ("device") is passed as the size of a disk.
    free_bytes = [room.free_bytes for room in member_room.own_devices().values()]
    machines = piece_room.with_disks(redundancy.machines, own_node_id, disks=free_bytes)
    # Pieces and whole copies have different overheads, so the capacity depends on their mix.
    coded_fraction = float(sizes["large"] / sizes["all"])
    return bool(sizes["all"] <= piece_room.storable_bytes(redundancy, machines, coded_fraction))


def _is_in_s3_body_store(sha256: str) -> bool:
    """Return whether the node keeps bodies at an S3 endpoint, and this body is intact there."""
    try:
        return settings.RS3GW_BODY_STORE == "s3" and s3_bodies.is_intact(sha256)
    except BodyStoreDown:
        return False


class _BodyWriter:
    """Writes the copies or pieces of one body as temporary files, and then moves them into place.

    The body is written in *segments* of about 2 MiB. The `Gatherer` buffers the incoming chunks
    until a segment is full. The `Cutter` encodes the segment into the bytes to append to each file.
    A `Piece` identifies one of the body's files, which may also be a whole copy (`WHOLE`).

    Args:
        plan: Says which copies or pieces to write; None for a single whole copy.
        sha256: The body's hash according to the backup.
        damaged: The files of this body that the disks still have, each with the ID of its disk.
            They are damaged or too few, or the body would not be stored. A new file is written to
            the same disk as the old one, and so replaces it.
    """

    def __init__(
        self, plan: Plan | None, node_id: str, sha256: str, damaged: Mapping[Piece, str]
    ) -> None:
        self._plan, self._node_id, self._disk_by_old_file = plan, node_id, damaged
        # A `file_bytes` of 0 means that the size of the files is not known yet.
        self._write_options = Terms(name=sha256, file_bytes=0)
        self._gatherer = Gatherer()
        self._cutter: Cutter | None = None
        self._temporary_files: Mapping[Piece, TemporaryFile] = {}

    def receive(self, chunks: Iterator[bytes]) -> None:
        """Write each full segment of these chunks to the temporary files."""
        for chunk in chunks:
            for segment_chunks in self._gatherer.add(chunk):
                self._write_segment(segment_chunks)

    def install(self, sha256: str) -> None:
        """Write the last segment, and give the temporary files their final names."""
        self._write_segment(self._gatherer.rest, sha256)
        try:
            for piece, file in self._temporary_files.items():
                folder = body_locations.folder_of(file.disk)
                if folder is None:
                    raise no_disk_error()
                blobs.move_into_place(folder, Path(file.path_in(folder)), piece.file_name(sha256))
        except OSError as error:
            raise StorageFull.because("The body cannot be moved into place", error) from error
        self._temporary_files = {}

    def discard(self) -> None:
        """Delete the temporary files, unless `install` has moved them."""
        segment_writes.discard(self._temporary_files.values())

    def _write_segment(self, chunks: Sequence[Block], final_sha256: str = "") -> None:
        """Append one segment to the temporary files, which the first segment creates.

        A file that cannot be written is dropped, and the other files go on.

        Args:
            final_sha256: The body's hash, which ends the files; "" if more segments follow.

        Raises:
            StorageFull: Too few files are left to read the body, which takes `k` pieces or a copy.
        """
        if self._cutter is None:
            # This is the first segment: choose and create the files. 0 bytes means an unknown size.
            self._cutter = cutter = Cutter(
                self._choose_files(), self._write_options.name, expected_bytes=0
            )
            segment = cutter.cut(chunks, final_sha256)
            written = segment_writes.begin(
                segment, cutter.files, self._write_options, self._disk_by_old_file
            )
        else:
            segment = self._cutter.cut(chunks, final_sha256)
            written = segment_writes.append(segment, self._temporary_files, self._write_options)
        self._temporary_files = written.files
        if len(written.files) < self._cutter.k:
            error = written.error or no_disk_error()
            raise StorageFull.because("The body cannot be written", error)

    def _choose_files(self) -> Sequence[Piece]:
        """Return the copies or pieces to write for this body.

        Only the first segment has arrived when this is called, so the body's size may be unknown.
        The size so far is enough: a full segment is above the minimum size for erasure coding.
        """
        if self._plan is None:
            return [WHOLE]
        size_bytes = self._gatherer.size_bytes
        # A `k` of 1 means whole copies, which is all that a node without erasure coding can write.
        k = write_plans.data_piece_count_for(self._plan, size_bytes) if erasure_code.works() else 1
        # Use the planner of ordinary writes, for this node alone.
        planner = WritePlanner(
            plan=self._plan,
            own=self._node_id,
            name=self._write_options.name,
            size_bytes=size_bytes,
            k=k,
            factor=1,  # One node gets the files.
            rule=CopyRule(copies=1),  # One node is enough for the write to succeed.
            obstacles=Obstacles(),  # No node is down or full.
            is_accepted=True,  # Do not refuse the body for lack of room.
        )
        files_by_node = planner.next_files(stored={})
        # The body must be restored even if the planner gives this node no file.
        return files_by_node.get(self._node_id, [WHOLE])
