"""Writes this node's files of an uploaded body, or offers existing files for deduplication.

A *body* is the bytes of an object, named by their SHA-256. The region (cluster) stores a body as
several files: whole copies, or the shards of an erasure code. A `Piece` identifies one such file.
The node that distributes a body, the *sender*, asks one of two things of each node:

- `write`: store new files. The sender calls it once for each *segment* (about 2 MiB) of the body.
  The first segment creates temporary files, later segments append to them, and the last segment
  moves them into place. The caller then *records* the files: it adds their rows to the database.
- `keep`: protect the files that the node already has of the same body from garbage collection, so
  that a new object can use them.

Both report a `Holding`: the node's pieces of the body, grouped by *device* (a set of disks that
fail together). For example, `((a, b), (c,))` means that only pieces a and b share a device.

A sender on this node calls the two functions directly. Other nodes send HTTP requests to the
`handle_...` functions. One write request carries a *batch* of segments, each of a different body.
"""

from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, wait
from dataclasses import dataclass, field
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.errors import PeerUnreachable
from cluster.peer.serving import Caller, RequestRefused, reject_parse_errors, serve
from cluster.rpc import peer_threads
from rs3gw.bodies import awaited_objects, copy_proofs
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.holdings import Holding, Report
from rs3gw.bodies.placing import file_endpoints
from rs3gw.bodies.placing.file_endpoints import SegmentWrite, WriteAnswer
from rs3gw.common import clock, database
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import (
    blobs,
    body_locations,
    disk_devices,
    disk_list,
    disk_priority,
    segment_writes,
)
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, Folder
from rs3gw.storage.disks.new_files import NewFiles, record_together
from rs3gw.storage.disks.parallel_disks import BEHIND_FACTOR
from rs3gw.storage.disks.segment_writes import TemporaryFile
from rs3gw.storage.errors import BodyStoreDown

# A `Report`, the wire format of a holding, also has the body's size. The answers of this module do
# not tell the size, and send this placeholder.
_NO_SIZE = 0
# The device of a file whose disk this node does not know.
_UNKNOWN_DEVICE = -1
# The name under which `peer_threads` keeps the thread pool for `_write_in_parallel`.
_THREAD_POOL_KEY = ("own", "WRITE", "files")
# For how many seconds a batch is written sequentially, before the rest of it is written in
# parallel. A hard disk needs about this long for the two syncs of a single body.
SEQUENTIAL_SECONDS_MAX = 0.025
# The minimum time for which a batch waits for a write that lags behind the others. This is
# well below the two seconds after which the sender gives up on this node.
BEHIND_SECONDS = 0.5


@dataclass(slots=True)
class Result:
    """The outcome of writing one segment on one node.

    The sender of a segment also uses this class for the outcomes on other nodes. A write may
    succeed for some files and fail for others, so `error` can be set beside `files` or `holding`.
    If both of those are empty, the node has taken nothing, even if there is no error.

    Attributes:
        files: The temporary files to which the segment was written; empty after the last segment.
        full_disks: How many disks had no room.
        holding: After the last segment, the node's new and reliable older files of the body.
        new_files: The files that this node has just moved into place. The caller must record them
            in the database. None before the last segment, and in the result of another node.
        error: Why this node has failed to write a file.
        unreachable: Why another node has not answered.
    """

    files: Mapping[Piece, TemporaryFile] = field(default_factory=dict)
    full_disks: int = 0
    holding: Holding = ()
    new_files: NewFiles | None = None
    error: OSError | BodyStoreDown | None = None
    unreachable: PeerUnreachable | None = None


def write(request: SegmentWrite) -> Result:
    """Write one segment to this node's files; after the last segment, move the files into place.

    `request.terms` has the storage options, such as which disks to avoid. Disk errors are returned
    in the result, and are not raised.
    """
    segment, terms = request.segment, request.terms
    if request.files is None:
        # This is the first segment. The keys of `segment.data` are the files to create.
        written = segment_writes.begin(segment, sorted(segment.data), terms)
    else:
        written = segment_writes.append(segment, request.files, terms)
    # Only the last segment has an `ending`, which carries the body's hash.
    if segment.ending is None or not written.files:
        # More segments follow, or no disk has taken this one, so nothing is moved into place.
        return Result(written.files, written.full_disks, error=written.error)
    sha256 = segment.ending.sha256
    # On a node without peers, `NewFiles` can skip some of its bookkeeping for crash recovery.
    is_lone_node = not cluster_selectors.snapshot().peers
    file_bytes = segment.offset + segment.size_bytes
    new = NewFiles(sha256, file_bytes, terms, is_lone_node=is_lone_node)
    try:
        new.install(written.files)
    except (OSError, BodyStoreDown) as error:
        return Result(full_disks=written.full_disks, error=error)
    # `new.folders` has the files that are now in place. If the node had files of this body before,
    # the holding must list those too, because the sender takes the holding as the complete list.
    holding = (
        _merge_with_older_files(sha256, new.folders)
        if new.has_older_files
        else _group_by_device(new.folders)
    )
    return Result(
        full_disks=written.full_disks,
        holding=holding,
        new_files=new,
        error=new.error or written.error,
    )


def _group_by_device(folders: Mapping[Piece, Folder]) -> Holding:
    """Group files by device into a holding, given the `Folder` (the place on a disk) of each."""
    if len(folders) == 1:
        # A single file is a group of its own, so its device need not be looked up.
        (only_piece,) = folders
        return ((only_piece,),)
    return holdings.holding_of(_devices_of(folders))


def _devices_of(folders: Mapping[Piece, Folder]) -> dict[Piece, int]:
    """Return the device of each file, given its folder."""
    return {piece: disk_devices.device_of(folder) for piece, folder in folders.items()}


def _merge_with_older_files(sha256: str, new: Mapping[Piece, Folder]) -> Holding:
    """Keep a body's reliable older files, and return one holding of these and the `new` files.

    A file that was just written counts even if the older file of its name was suspected of damage.
    """
    devices = _keep_and_find_devices([sha256]).get(sha256, {})
    devices.update(_devices_of(new))
    return holdings.holding_of(devices)


def keep(hashes: Sequence[str]) -> dict[str, Holding]:
    """Return this node's reliable files of some bodies, and protect them from garbage collection.

    `keep_reliable_files` defines "reliable". The result is keyed by the body's hash, and leaves out
    the bodies of which this node has no reliable file.
    """
    devices_by_body = _keep_and_find_devices(hashes)
    return {sha256: holdings.holding_of(devices) for sha256, devices in devices_by_body.items()}


def _keep_and_find_devices(hashes: Sequence[str]) -> dict[str, dict[Piece, int]]:
    """Keep the reliable files of these bodies, and return `{body's hash: {piece: device}}`."""
    # From the database: for each body, the names of its files with the IDs of their disks.
    recorded = body_locations.file_names(hashes)
    disk_by_file_name = {name: disk for files in recorded.values() for name, disk in files.items()}
    device_by_disk = disk_devices.by_disk()
    devices_by_body: dict[str, dict[Piece, int]] = {}
    # A body's first whole copy is named by the bare hash, so look for that name even if it has no
    # record. Such a file is taken to be in the node's data directory.
    for name in keep_reliable_files({*hashes, *disk_by_file_name}):
        disk = disk_by_file_name.get(name, DATA_DIRECTORY_ID)
        devices = devices_by_body.setdefault(pieces.hash_of(name), {})
        devices[pieces.piece_of(name)] = device_by_disk.get(disk, _UNKNOWN_DEVICE)
    return devices_by_body


def keep_reliable_files(names: Collection[str]) -> set[str]:
    """Protect these files from garbage collection, and return the names of the reliable ones.

    Garbage collection deletes an unused file after a grace period, which this function restarts. A
    file is *reliable* if it is on a disk, is not marked in the database as about to be deleted, and
    is not suspected of damage.
    """
    present = list(filter(blobs.is_on_disk, names))
    if not present:
        return set()
    # Tell garbage collection that new objects are about to use these bodies.
    awaited_objects.expect(set(map(pieces.hash_of, present)))
    for name in present:
        blobs.reset_age(name)
    marked_or_suspect = copy_proofs.doubtful_among(present)
    # Look at the disk again: since the first look, a file may have been marked and deleted, and its
    # mark removed.
    return {name for name in present if name not in marked_or_suspect and blobs.is_on_disk(name)}


@serve(file_endpoints.WRITE_FILES)
def handle_write_request(_: Caller, requests: Sequence[SegmentWrite]) -> list[WriteAnswer]:
    """Write another node's batch of segments, and record the completed bodies in one commit."""
    if cluster_selectors.snapshot().is_closed_by_leave:
        raise RequestRefused("This node has handed over its files, and takes no more.")
    # Background writes give way to clients' use of the disks. The first write decides for all.
    is_background = requests[0].is_background
    with disk_priority.behind_clients(applies=is_background):
        results = _write_batch(requests)
    has_recorded_files = _record_completed_bodies(results)
    if not has_recorded_files:
        # A response normally waits until the database has synced its commits. This response reports
        # no new rows, so it need not wait.
        database.answer_without_sync()
    return list(map(_answer_for, results))


def _write_batch(batch: Sequence[SegmentWrite]) -> list[Result]:
    """Write a batch sequentially, or in parallel if the node has several disks or a slow disk.

    Threads cost more processor time than a fast disk's syncs. They pay off if the bodies go to
    different disks, or if the only disk is slow, because concurrent syncs share the commits of the
    file system's journal.
    """
    if len(batch) > 1 and len(disk_list.all_disks()) > 1:
        return _write_in_parallel(batch)
    results: list[Result] = []
    sequential_until = clock.monotonic() + SEQUENTIAL_SECONDS_MAX
    for number, segment_write in enumerate(batch):
        are_several_left = len(batch) - number > 1
        if are_several_left and clock.monotonic() > sequential_until:
            return results + _write_in_parallel(batch[number:])
        results.append(write(segment_write))
    return results


def _write_in_parallel(batch: Sequence[SegmentWrite]) -> list[Result]:
    """Write each segment of a batch in a thread, and return the results in the batch's order.

    A slow disk must not hold up the bodies on the other disks. So a write that takes much longer
    than the others gets an empty result, which means "not stored". The sender then sends that body
    again, in a request of its own.
    """
    futures = [
        peer_threads.start(_THREAD_POOL_KEY, partial(write, segment_write))
        for segment_write in batch
    ]
    # Do not occupy a database connection of the pool while waiting.
    database.release_connections()
    began_at = clock.monotonic()
    pending = set(futures)
    # Step 1: check that the thread pool makes progress.
    if not wait(pending, BEHIND_SECONDS, FIRST_COMPLETED).done:
        # Nothing has finished, so a hanging disk may have taken all threads. Cancel the writes that
        # have not begun. `cancel` returns False for the others, which stay pending.
        pending = {future for future in pending if not future.cancel()}
    # Step 2: collect the writes until a wait times out. The first write may take as long as the
    # HTTP request may. Each further wait is `BEHIND_SECONDS` plus a multiple of the time taken so
    # far, because under load all disks are slow.
    wait_seconds = file_endpoints.WRITE_FILES.timeout_seconds
    while pending:
        done = wait(pending, wait_seconds, FIRST_COMPLETED).done
        if not done:
            break
        pending -= done
        wait_seconds = BEHIND_SECONDS + BEHIND_FACTOR * (clock.monotonic() - began_at)
    # Step 3: give up the late writes. A write that is already running cannot be cancelled, and
    # records its files when it ends. The answer reports it as not stored all the same.
    for future in pending:
        if not future.cancel():
            future.add_done_callback(lambda ended: _record_completed_bodies([ended.result()]))
    return [
        Result() if future in pending or future.cancelled() else future.result()
        for future in futures
    ]


def _record_completed_bodies(results: Sequence[Result]) -> bool:
    """Record the files of the complete bodies in one commit; return whether there were any."""
    complete = [result.new_files for result in results if result.new_files]
    # Tell garbage collection that new objects are about to use these bodies.
    awaited_objects.expect([new_files.sha256 for new_files in complete])
    record_together(complete)
    return bool(complete)


def _answer_for(result: Result) -> WriteAnswer:
    """Convert a result to the wire format of `WRITE_FILES`, which has no field for errors."""
    return WriteAnswer(
        files={str(piece): (file.disk, file.name) for piece, file in result.files.items()},
        full_disks=result.full_disks,
        holding=holdings.to_report(_NO_SIZE, result.holding),
    )


@serve(file_endpoints.DISCARD_FILES)
def handle_discard_request(_: Caller, files: list[tuple[str, str]]) -> None:
    """Delete the temporary files of a write that another node has given up.

    Each file is a pair of its disk's ID and its name.
    """
    with reject_parse_errors():
        segment_writes.discard(list(map(file_endpoints.parse_file, files)))


@serve(file_endpoints.KEEP_FILES)
def handle_keep_request(_: Caller, hashes: list[str]) -> dict[str, Report]:
    """Keep this node's files of some bodies for another node's write, and report those files.

    A node that is leaving the region and has handed over its files reports none. Invalid hashes
    are ignored, and so are all after the first `KEPT_BODIES_MAX`.
    """
    if cluster_selectors.snapshot().is_closed_by_leave:
        return {}
    valid_hashes = list(filter(is_hash, hashes[: file_endpoints.KEPT_BODIES_MAX]))
    kept = keep(valid_hashes)
    return {sha256: holdings.to_report(_NO_SIZE, holding) for sha256, holding in kept.items()}
