"""Writes this node's files of a body, and reports the files that a new object can rely on.

A body is the stored bytes of an object. Its files are whole copies, or pieces of an erasure code.
They are written in *segments* of about 2 MiB into temporary files, which the last segment moves
into place. A `Holding` lists the files that one node has of a body, grouped by device (disks that
fail together).

A write on this node calls `write` and `keep` directly. The other nodes of the region reach the same
functions through the `handle_...` functions, which serve the endpoints in `file_endpoints`.

A `Piece` identifies one file of a body, also if that file is a whole copy. A request's `terms` say
how to choose the disks. Garbage collection deletes a file that no object uses after a *grace
period*, and *marks* the file in the database before it *drops* (deletes) it.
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

# The report of a holding includes the body's size. The answers of this module leave that out.
_NO_SIZE = 0
# The key of the pool of threads that write the bodies of one request in parallel.
_THREADS = ("own", "WRITE", "files")
# For how many seconds the bodies of a request are written one after the other, before the rest are
# written in parallel. A hard disk needs about this long for the two syncs of a single body.
IN_TURN_SECONDS_MAX = 0.025
# For how many seconds a request waits for its next body to be written, plus `BEHIND_FACTOR` times
# as long as the earlier bodies took. It is well below the two seconds after which the sender gives
# up on this node.
BEHIND_SECONDS = 0.5


@dataclass(slots=True)
class Result:
    """The outcome of writing one segment on one node.

    Attributes:
        files: The temporary files that have taken the segment; empty after the last segment.
        full_disks: How many disks had no room.
        holding: After the last segment, all files that the node has of the body.
        new_files: The files that this node has just moved into place. The caller must record them
            in the database. It is None in the result of another node.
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

    Errors of disks are returned in the result, and are not raised.
    """
    segment, terms = request.segment, request.terms
    if request.files is None:
        # This is the first segment. The keys of `segment.data` are the files to create.
        written = segment_writes.begin(segment, sorted(segment.data), terms)
    else:
        written = segment_writes.append(segment, request.files, terms)
    # Only the last segment has an `ending`, which carries the body's hash.
    if segment.ending is None or not written.files:
        return Result(written.files, written.full_disks, error=written.error)
    sha256 = segment.ending.sha256
    is_lone_node = not cluster_selectors.snapshot().peers
    new = NewFiles(sha256, segment.offset + segment.size_bytes, terms, is_lone_node=is_lone_node)
    try:
        new.install(written.files)
    except (OSError, BodyStoreDown) as error:
        return Result(full_disks=written.full_disks, error=error)
    holding = _holding_with(sha256, new.folders) if new.has_older_files else _holding(new.folders)
    return Result(
        full_disks=written.full_disks,
        holding=holding,
        new_files=new,
        error=new.error or written.error,
    )


def _holding(folders: Mapping[Piece, Folder]) -> Holding:
    """Return the holding that consists of the files in these folders."""
    if len(folders) == 1:
        return (tuple(folders),)
    return holdings.holding_of({p: disk_devices.device_of(one) for p, one in folders.items()})


def _holding_with(sha256: str, new: Mapping[Piece, Folder]) -> Holding:
    """Return the holding that consists of the `new` files and the body's reliable older files.

    A file that was just written counts even if the older file of its name was suspected of damage.
    """
    devices = _lasting_devices([sha256]).get(sha256, {})
    return holdings.holding_of(devices | {p: disk_devices.device_of(f) for p, f in new.items()})


def keep(hashes: Sequence[str]) -> dict[str, Holding]:
    """Return this node's reliable files of some bodies, and protect them from garbage collection.

    Bodies of which this node has no reliable file are left out.
    """
    return {name: holdings.holding_of(own) for name, own in _lasting_devices(hashes).items()}


def _lasting_devices(hashes: Sequence[str]) -> dict[str, dict[Piece, int]]:
    """Return the device of each file that `lasting_among` accepts, by body and then by piece."""
    recorded = body_locations.file_names(hashes)
    # The ID of the disk, by the name of the file.
    disks = {name: disk for files in recorded.values() for name, disk in files.items()}
    device_of, found = disk_devices.by_disk(), dict[str, dict[Piece, int]]()
    # A body's first whole copy is named by the bare hash, so look for that name even if it has no
    # record. The device -1 stands for an unknown device.
    for name in lasting_among({*hashes, *disks}):
        device = device_of.get(disks.get(name, DATA_DIRECTORY_ID), -1)
        found.setdefault(pieces.hash_of(name), {})[pieces.piece_of(name)] = device
    return found


def lasting_among(names: Collection[str]) -> set[str]:
    """Return those of these files that a write may rely on, and restart their grace periods.

    Such a file is on a disk, is not suspected of damage, and is not about to be dropped.
    """
    present = list(filter(blobs.is_on_disk, names))
    if not present:
        return set()
    # Tell garbage collection that new objects are about to use these bodies.
    awaited_objects.expect(set(map(pieces.hash_of, present)))
    for name in present:
        blobs.reset_age(name)
    doubtful = copy_proofs.doubtful_among(present)
    # The disk is asked again, because a file may have been marked, dropped and unmarked meanwhile.
    return {name for name in present if name not in doubtful and blobs.is_on_disk(name)}


@serve(file_endpoints.WRITE_FILES)
def handle_write_request(_: Caller, requests: Sequence[SegmentWrite]) -> list[WriteAnswer]:
    """Write the segments of a request, and record the bodies that they complete in one commit."""
    if cluster_selectors.snapshot().is_closed_by_leave:
        raise RequestRefused("This node has handed over its files, and takes no more.")
    with disk_priority.behind_clients(applies=requests[0].is_background):
        results = _write_all(requests)
    if not _record(results):
        # Nothing was committed, so the response need not wait for the database's sync.
        database.answer_without_sync()
    return list(map(_answer_for, results))


def _write_all(requests: Sequence[SegmentWrite]) -> list[Result]:
    """Write the bodies of one request in this thread, or in several threads if that saves waits.

    Threads cost more processor time than a fast disk's syncs. They pay off if the bodies go to
    different disks, or if the only disk is slow, because concurrent syncs share the commits of the
    file system's journal.
    """
    if len(requests) > 1 and len(disk_list.all_disks()) > 1:
        return _write_side_by_side(requests)
    results, ends_at = list[Result](), clock.monotonic() + IN_TURN_SECONDS_MAX
    for number, request in enumerate(requests):
        if number < len(requests) - 1 and clock.monotonic() > ends_at:
            return results + _write_side_by_side(requests[number:])
        results.append(write(request))
    return results


def _write_side_by_side(requests: Sequence[SegmentWrite]) -> list[Result]:
    """Write the bodies of one request in parallel threads, and return a result for each body.

    A body that takes much longer than the others gets an empty result, which means "not stored".
    A slow disk must not hold up the bodies on the other disks. The sender repeats a body that was
    left behind in a request of its own.
    """
    started = [peer_threads.start(_THREADS, partial(write, one)) for one in requests]
    database.release_connections()
    began_at, seconds = clock.monotonic(), file_endpoints.WRITE_FILES.timeout_seconds
    late = set(started)
    if not wait(late, BEHIND_SECONDS, FIRST_COMPLETED).done:
        # Nothing has finished, so a hanging disk may have taken all threads. Cancel the writes that
        # have not begun.
        late = {future for future in late if not future.cancel()}
    # Wait for the first body as long as the request may take, and for each further body only as
    # long as the comment on `BEHIND_SECONDS` says.
    while late and (done := wait(late, seconds, FIRST_COMPLETED).done):
        late -= done
        seconds = BEHIND_SECONDS + BEHIND_FACTOR * (clock.monotonic() - began_at)
    # A late write that is already running goes on, and records its files when it ends.
    for future in late:
        if not future.cancel():
            future.add_done_callback(lambda ended: _record([ended.result()]))
    return [Result() if one in late or one.cancelled() else one.result() for one in started]


def _record(results: Sequence[Result]) -> bool:
    """Record the files of the complete bodies in one commit; return whether there were any."""
    complete = [result.new_files for result in results if result.new_files]
    awaited_objects.expect([one.sha256 for one in complete])
    record_together(complete)
    return bool(complete)


def _answer_for(result: Result) -> WriteAnswer:
    """Convert a result to the wire format of `WRITE_FILES`."""
    return WriteAnswer(
        files={str(piece): (file.disk, file.name) for piece, file in result.files.items()},
        full_disks=result.full_disks,
        holding=holdings.to_report(_NO_SIZE, result.holding),
    )


@serve(file_endpoints.DISCARD_FILES)
def handle_discard_request(_: Caller, files: list[tuple[str, str]]) -> None:
    """Delete the temporary files of a write that another node has given up."""
    with reject_parse_errors():
        segment_writes.discard(list(map(file_endpoints.parse_file, files)))


@serve(file_endpoints.KEEP_FILES)
def handle_keep_request(_: Caller, hashes: list[str]) -> dict[str, Report]:
    """Keep this node's files of some bodies for another node's write, and report those files.

    A node that is leaving the region and has handed over its files reports none.
    """
    if cluster_selectors.snapshot().is_closed_by_leave:
        return {}
    asked = list(filter(is_hash, hashes[: file_endpoints.KEPT_BODIES_MAX]))
    return {name: holdings.to_report(_NO_SIZE, holding) for name, holding in keep(asked).items()}
