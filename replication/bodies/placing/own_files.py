"""This node's share of a body: it writes its files, and says which ones a write can count on."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.errors import PeerUnreachable
from cluster.peer.serving import Caller, RequestRefused, reject_parse_errors, serve
from cluster.rpc import peer_threads
from replication.bodies import awaited_objects, copy_proofs
from replication.bodies.core import holdings
from replication.bodies.core.holdings import Holding, Report
from replication.bodies.placing import file_endpoints
from replication.bodies.placing.file_endpoints import SegmentWrite, WriteAnswer
from rs3gw.common import database
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import blobs, body_locations, disk_devices, disk_priority, segment_writes
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, Folder
from rs3gw.storage.disks.new_files import NewFiles, record_together
from rs3gw.storage.disks.segment_writes import TemporaryFile
from rs3gw.storage.errors import BodyStoreDown

_THREADS = ("own", "WRITE", "files")


@dataclass(slots=True)
class Result:
    """What a node has made of a segment.

    Attributes:
        files: The temporary files that have taken it; none after the last segment.
        holding: After the last segment, its files of the body.
        new_files: Those of this node, whose rows are left to the caller.
        error: Why this node has not written a file.
        unreachable: Why a member has not answered.
    """

    files: Mapping[Piece, TemporaryFile] = field(default_factory=dict)
    full_disks: int = 0
    holding: Holding = ()
    new_files: NewFiles | None = None
    error: OSError | BodyStoreDown | None = None
    unreachable: PeerUnreachable | None = None


def write(request: SegmentWrite) -> Result:
    segment, terms = request.segment, request.terms
    if request.files is None:
        written = segment_writes.begin(segment, sorted(segment.data), terms)
    else:
        written = segment_writes.append(segment, request.files, terms)
    if segment.ending is None or not written.files:
        return Result(written.files, written.full_disks, error=written.error)
    sha256 = segment.ending.sha256
    new = NewFiles(sha256, segment.offset + segment.size_bytes, terms)
    try:
        new.install(written.files)
    except (OSError, BodyStoreDown) as error:
        return Result(full_disks=written.full_disks, error=error)
    holding = _holding_with(sha256, new.folders) if new.has_older_files else _holding(new.folders)
    return Result({}, written.full_disks, holding, new, new.error or written.error)


def _holding(folders: Mapping[Piece, Folder]) -> Holding:
    if len(folders) == 1:
        return (tuple(folders),)
    return holdings.holding_of({p: disk_devices.device_of(one) for p, one in folders.items()})


def _holding_with(sha256: str, new: Mapping[Piece, Folder]) -> Holding:
    """A file that was just written counts even if the older one of its name was a suspect."""
    devices = _lasting_devices([sha256]).get(sha256, {})
    return holdings.holding_of(devices | {p: disk_devices.device_of(f) for p, f in new.items()})


def keep(hashes: Sequence[str]) -> dict[str, Holding]:
    """Return the files of some bodies that a new object may count on, and renew their age."""
    return {name: holdings.holding_of(own) for name, own in _lasting_devices(hashes).items()}


def _lasting_devices(hashes: Sequence[str]) -> dict[str, dict[Piece, int]]:
    recorded = body_locations.file_names(hashes)
    disks = {name: disk for files in recorded.values() for name, disk in files.items()}
    device_of, found = disk_devices.by_disk(), dict[str, dict[Piece, int]]()
    for name in lasting_among({*hashes, *disks}):
        device = device_of.get(disks.get(name, DATA_DIRECTORY_ID), -1)
        found.setdefault(pieces.hash_of(name), {})[pieces.piece_of(name)] = device
    return found


def lasting_among(names: Collection[str]) -> set[str]:
    """Return the files that a write may count on: on a disk, not suspect, and not about to go."""
    present = list(filter(blobs.is_on_disk, names))
    if not present:
        return set()
    awaited_objects.expect(set(map(pieces.hash_of, present)))
    for name in present:
        blobs.reset_age(name)
    doubtful = copy_proofs.doubtful_among(present)
    # Again, because a file may have been marked, dropped and unmarked meanwhile.
    return {name for name in present if name not in doubtful and blobs.is_on_disk(name)}


@serve(file_endpoints.WRITE_FILES)
def handle_write_request(_: Caller, requests: Sequence[SegmentWrite]) -> list[WriteAnswer]:
    """Several bodies are written side by side, so that they share their syncs and one commit."""
    if cluster_selectors.snapshot().is_closed_by_leave:
        raise RequestRefused("This node has handed over its files, and takes no more.")
    with disk_priority.behind_clients(applies=requests[0].is_background):
        others = [peer_threads.start(_THREADS, partial(write, one)) for one in requests[1:]]
        results = [write(requests[0])]
    if others:
        database.release_connections()
        results += [one.result(file_endpoints.WRITE_FILES.timeout_seconds) for one in others]
    if complete := [result.new_files for result in results if result.new_files]:
        awaited_objects.expect([one.sha256 for one in complete])
        record_together(complete)
    else:
        database.answer_without_sync()
    return list(map(_answer_for, results))


def _answer_for(result: Result) -> WriteAnswer:
    return WriteAnswer(
        files={str(piece): (file.disk, file.name) for piece, file in result.files.items()},
        full_disks=result.full_disks,
        holding=holdings.to_report(0, result.holding),
    )


@serve(file_endpoints.DISCARD_FILES)
def handle_discard_request(_: Caller, files: list[tuple[str, str]]) -> None:
    with reject_parse_errors():
        segment_writes.discard(list(map(file_endpoints.parse_file, files)))


@serve(file_endpoints.KEEP_FILES)
def handle_keep_request(_: Caller, hashes: list[str]) -> dict[str, Report]:
    if cluster_selectors.snapshot().is_closed_by_leave:
        return {}
    asked = list(filter(is_hash, hashes[: file_endpoints.KEPT_BODIES_MAX]))
    return {name: holdings.to_report(0, holding) for name, holding in keep(asked).items()}
