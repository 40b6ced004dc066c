"""Describes the disks of a node, and derives the state of each disk from a probe of its path.

A *disk* is a folder in which the node stores the bytes of objects (*bodies*), usually the mount
point of a file system. A *drive* is the hardware beneath it, which several disks may share. A
*marker* is a small file in the folder that names the disk and its node. A *probe* is the result of
one check of a path. These functions are pure; `disks.disk_probes` makes the probes.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from rs3gw.common.free_space import STORED_CHANGE_FRACTION_MIN
from rs3gw.storage.core.drives import Drive, with_known_warnings

MARKER_NAME = "rs3gw-disk.json"
# The free space of a nearly full disk is also stored again when it has changed by this part of it.
STORED_FREE_FRACTION_MIN = 0.1
# A disk that was slow or had errors stays in that state this long after the last time.
RECOVERY_MS = 30_000
# A problem that goes on is stored again this often.
PROBLEM_RENEWAL_MS = 5_000
# A failure this soon after a recovery is a relapse, and each makes the next recovery slower.
RELAPSE_MS = 3_600_000
RELAPSE_FACTOR = 4
RELAPSES_MAX = 4
# A disk that hangs again this often counts as failing: its checks pass, but requests do not.
HANGING_RELAPSES_MAX = 2


class DiskState(StrEnum):
    OK = "ok"
    FULL = "full"
    SLOW = "slow"
    READ_ONLY = "read_only"
    FAILING = "failing"
    HANGING = "hanging"
    MISSING = "missing"
    REFUSED = "refused"


class DiskUse(StrEnum):
    """`NEW` gets its marker when its folder can be written; `UNUSED` only when a person says so."""

    NEW = "new"
    UNUSED = "unused"
    IN_USE = "in_use"
    DRAINING = "draining"
    DRAINED = "drained"
    REPLACED = "replaced"


WORKING_STATES = frozenset({DiskState.OK, DiskState.FULL, DiskState.SLOW})
_READABLE_STATES = WORKING_STATES | {DiskState.READ_ONLY, DiskState.FAILING}
_FAULTY_STATES = frozenset({DiskState.FAILING, DiskState.HANGING})
_KEEPING_BODIES = frozenset({DiskUse.IN_USE, DiskUse.DRAINING})
_WITHOUT_MARKER = frozenset({DiskUse.NEW, DiskUse.UNUSED})


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk:
    """A folder for bodies, usually a file system of its own.

    Attributes:
        id: Stands in the disk's marker, and stays the same if the disk gets another path.
        path: Where it was last seen; "" once it was replaced.
        former_path: The disk's path before it was replaced.
        problem: Why the state is not `OK`, for operators.
        since_ms: When the state began.
        problem_ms: When it was last seen slow or with errors.
        recovered_ms: When it last stopped hanging or failing.
        relapses: How often in a row it has failed soon after it had recovered.
        free_bytes: The free space, not counting `kept_bytes`.
        kept_bytes: The space that is kept free for the index, in case the index's own drive dies.
        device: The number of its file system or ZFS pool. Disks that share one have the same.
            It tells which disks share free space; `by_drive` tells which disks fail together.
        dataset: The number of its ZFS dataset, whose total leaves out what the others use.
        drives: The drives beneath the disk when it last answered; empty if they are unknown.
        is_indexed: False while the database may not know all of its files.
        taken_ms: When this index took the disk over with files on it; 0 if the disk came empty.
        is_origin_guessed: Whether it was taken over for its files alone, without a proof.
        cluster_ids: The IDs of the clusters that its marker has named while this node had it.
        returned_ms: When the disk last came back, or proved to be older or newer than the index.
    """

    id: str
    path: str
    former_path: str = ""
    use: DiskUse = DiskUse.NEW
    state: DiskState = DiskState.MISSING
    problem: str = ""
    since_ms: int = 0
    problem_ms: int = 0
    recovered_ms: int = 0
    relapses: int = 0
    total_bytes: int = 0
    free_bytes: int = 0
    kept_bytes: int = 0
    device: int = 0
    dataset: int = 0
    drives: tuple[Drive, ...] = ()
    is_indexed: bool = True
    taken_ms: int = 0
    is_origin_guessed: bool = False
    cluster_ids: tuple[str, ...] = ()
    returned_ms: int = 0

    @property
    def has_marker(self) -> bool:
        return self.use not in _WITHOUT_MARKER

    @property
    def is_working(self) -> bool:
        """Whether the bodies on it count as copies."""
        return self.has_marker and self.state in WORKING_STATES

    @property
    def is_readable(self) -> bool:
        """Whether a read is worth trying, even if the disk has failed."""
        return self.has_marker and self.state in _READABLE_STATES

    @property
    def can_be_listed(self) -> bool:
        """Whether a listing of the disk's directories reliably shows the files that it has."""
        return self.is_working or (self.has_marker and self.state == DiskState.READ_ONLY)

    @property
    def takes_writes(self) -> bool:
        return self.use == DiskUse.IN_USE and self.state in {DiskState.OK, DiskState.SLOW}

    @property
    def is_assumed_separate(self) -> bool:
        """Whether the disk could share hardware with another disk without the node seeing that."""
        return not self.drives or any(drive.is_virtual for drive in self.drives)

    @property
    def drive_warning(self) -> str:
        """Why SMART expects one of the disk's drives to fail; "" if SMART does not expect that."""
        if len(self.drives) == 1:
            return self.drives[0].warning
        return " ".join(f"{one.device}: {one.warning}" for one in self.drives if one.warning)

    def describe_drives(self) -> str:
        """Return the device, model and serial number of each drive; "" if they are unknown."""
        return " and ".join(drive.describe() for drive in self.drives)

    def with_state(self, state: DiskState, problem: str, now_ms: int) -> Disk:
        """Return a copy of this disk with a new state, and with the times of changes updated."""
        disk = self
        if self.has_marker and self.since_ms and not self.is_working and state in WORKING_STATES:
            # While it was away, the disk may have lost files, and the database may have forgotten
            # others.
            disk = replace(disk, is_indexed=False, returned_ms=now_ms)
        if self.state in _FAULTY_STATES and state in WORKING_STATES:
            disk = replace(disk, recovered_ms=now_ms)
        elif self.state in WORKING_STATES and state in _FAULTY_STATES:
            is_relapse = self.recovered_ms and now_ms - self.recovered_ms < RELAPSE_MS
            disk = replace(disk, relapses=min(RELAPSES_MAX, self.relapses + 1) if is_relapse else 0)
        if state == DiskState.HANGING and disk.relapses >= HANGING_RELAPSES_MAX:
            state, problem = DiskState.FAILING, "It has stopped answering several times."
        is_same = state == self.state and self.since_ms
        is_due = not is_same or now_ms - self.problem_ms >= PROBLEM_RENEWAL_MS
        if is_due and state in {DiskState.SLOW, DiskState.FAILING}:
            disk = replace(disk, problem_ms=now_ms)
        since_ms = self.since_ms if is_same else now_ms
        return replace(disk, state=state, problem=problem, since_ms=since_ms)

    def is_recovering(self, now_ms: int) -> bool:
        """Return whether it keeps its state for now, even if it passes its checks."""
        factors: dict[DiskState, int] = {
            DiskState.SLOW: 1,
            DiskState.FAILING: RELAPSE_FACTOR**self.relapses,
        }
        return 0 <= now_ms - self.problem_ms < RECOVERY_MS * factors.get(self.state, 0)


@dataclass(frozen=True, slots=True)
class Marker:
    """The file that says whose disk a folder is.

    Nodes of different regions may have the same name, so only the `proofs` tell a disk's region.

    Attributes:
        node_id: "" if the marker is lost, and only the folder's other files show a disk.
        cluster_id: "" if the node was in no cluster, or ran 0.4.0 or older.
        key_id: A fingerprint of the secret key of a node without a cluster; "" up to 0.6.0.
        former_id: The ID that the disk had on the node from which it was taken.
    """

    node_id: str
    disk_id: str
    cluster_id: str = ""
    former_id: str = ""
    key_id: str = ""

    @property
    def proofs(self) -> frozenset[str]:
        return frozenset({self.cluster_id, self.key_id} - {""})

    def is_foreign_to(self, own_proofs: Collection[str]) -> bool:
        """Return whether the marker proves another region. One without proofs does not."""
        return bool(self.proofs) and self.proofs.isdisjoint(own_proofs)


@dataclass(frozen=True, slots=True, kw_only=True)
class Probe:
    """What was found at a path. Without `total_bytes`, the path did not answer.

    Attributes:
        is_foreign: Whether the marker proves that the disk is of another region.
    """

    state: DiskState = DiskState.OK
    problem: str = ""
    marker: Marker | None = None
    is_foreign: bool = False
    total_bytes: int = 0
    free_bytes: int = 0
    device: int = 0
    dataset: int = 0
    drives: tuple[Drive, ...] = ()


def follow_markers(disks: Sequence[Disk], probes: Mapping[str, Probe]) -> list[Disk]:
    """Give each disk the path where its marker is. The disk that had that path gets its old one."""
    found = {path: probe.marker.disk_id for path, probe in probes.items() if probe.marker}
    by_id = {disk.id: disk for disk in disks}
    for path, disk_id in found.items():
        disk = by_id.get(disk_id)
        if disk is None or found.get(disk.path) == disk_id:
            continue
        for other in [other for other in by_id.values() if other.path == path]:
            # An empty folder at the old path is a disk that is not mounted, not a new one.
            use = other.use if other.has_marker and disk.path else _use_without_disk(other)
            by_id[other.id] = replace(other, path=disk.path, use=use)
        use = DiskUse.IN_USE if disk.use == DiskUse.REPLACED else disk.use
        by_id[disk_id] = replace(disk, path=path, use=use)
    return list(by_id.values())


def _use_without_disk(disk: Disk) -> DiskUse:
    return DiskUse.REPLACED if disk.has_marker else DiskUse.UNUSED


def apply_probes(
    disks: Sequence[Disk],
    probes: Mapping[str, Probe],
    *,
    listed: Collection[str],
    node_id: str,
    now_ms: int,
) -> list[Disk]:
    """Return the disks as the probes show them; paths without a probe keep their state.

    Args:
        listed: The paths in the settings. Others are forgotten unless they have a disk's marker.
    """
    kept = [
        disk for disk in follow_markers(disks, probes) if disk.has_marker or disk.path in listed
    ]
    paths = {disk.id: disk.path for disk in kept}
    probed = [
        _apply_probe(disk, probes[disk.path], paths, node_id, now_ms)
        if disk.path in probes
        else disk
        for disk in kept
    ]
    return _with_lost_names(probed)


def _with_lost_names(disks: Sequence[Disk]) -> list[Disk]:
    """Mark the drives of failed disks whose device names now belong to other, working drives.

    A person who went by such a name would pull out a healthy drive.
    """
    owners = {one.device: one.key for disk in disks if disk.is_working for one in disk.drives}

    def marked(drive: Drive) -> Drive:
        is_taken = owners.get(drive.device, drive.key) != drive.key
        return replace(drive, has_lost_name=True) if is_taken else drive

    return [d if d.is_working else replace(d, drives=tuple(map(marked, d.drives))) for d in disks]


def _apply_probe(
    disk: Disk, probe: Probe, paths: Mapping[str, str], node_id: str, now_ms: int
) -> Disk:
    if probe.marker is not None and probe.marker.disk_id != disk.id:
        problem = why_refused(probe.marker, paths, node_id)
        if probe.is_foreign and probe.marker.disk_id not in paths:
            problem = why_foreign(probe.marker)
        use = disk.use if disk.has_marker else DiskUse.UNUSED
        return replace(disk.with_state(DiskState.REFUSED, problem, now_ms), use=use)
    if probe.marker is None and probe.total_bytes and disk.use != DiskUse.NEW:
        problem = "Its folder has no marker, so the disk is probably not mounted."
        return disk.with_state(DiskState.MISSING, problem, now_ms)
    disk = _with_drives(disk, probe)
    is_better = probe.state == DiskState.OK or (
        probe.state in WORKING_STATES and not disk.is_working
    )
    if is_better and disk.is_recovering(now_ms):
        return _with_space(disk, probe)
    if probe.state == DiskState.SLOW and not disk.is_working and disk.since_ms:
        return disk
    return _with_space(disk.with_state(probe.state, probe.problem, now_ms), probe)


def _with_drives(disk: Disk, probe: Probe) -> Disk:
    """Return a disk with the drives that a probe has found, if the probe can be trusted.

    The kernel forgets a dead drive while its file system still answers from the cache. The disk
    then keeps its known drives, so that a person can still find the dead drive.
    """
    has_moved = probe.total_bytes and probe.device != disk.device
    is_healthy = probe.drives and probe.state in WORKING_STATES
    if has_moved or is_healthy or not disk.drives:
        return replace(disk, drives=with_known_warnings(probe.drives, disk.drives))
    return disk


def _with_space(disk: Disk, probe: Probe) -> Disk:
    change_bytes = abs(probe.free_bytes - disk.free_bytes) + abs(
        probe.total_bytes - disk.total_bytes
    )
    is_same = change_bytes <= min(
        STORED_CHANGE_FRACTION_MIN * probe.total_bytes, STORED_FREE_FRACTION_MIN * probe.free_bytes
    )
    has_moved = (probe.device, probe.dataset) != (disk.device, disk.dataset)
    if not probe.total_bytes or (is_same and not has_moved):
        return disk
    return replace(
        disk,
        total_bytes=probe.total_bytes,
        free_bytes=probe.free_bytes,
        device=probe.device,
        dataset=probe.dataset,
    )


def why_refused(marker: Marker, paths: Mapping[str, str], node_id: str) -> str:
    """Say why a folder with this marker is not used; `paths` are those of known disks, by ID."""
    if marker.disk_id in paths:
        return f"It is the same disk as {paths[marker.disk_id]}, or a copy of it."
    if not marker.node_id:
        return (
            f"It has the files of a node, but no readable {MARKER_NAME}. They may be "
            "the only copies of objects. Give it back to its node, or mount another disk here."
        )
    if marker.node_id != node_id:
        return (
            f"It belongs to the node {marker.node_id}, and may have the only copies of objects. "
            "If that is a dead member of this region, add the disk to take it over with them. "
            "Otherwise mount the right disk here."
        )
    return (
        "It was removed from this node, or belongs to an earlier data directory of it. "
        "A member takes its own disks back when it has joined its region. Otherwise add it to "
        "use it again: its files are kept."
    )


def why_foreign(marker: Marker) -> str:
    """Return the message that refuses a disk of another region."""
    return (
        f"It belongs to the node {marker.node_id} of another region or installation, as far as "
        "this node can tell. It may have the only copies of objects, and was left as it is. "
        "Give it back to that node, or mount another disk here."
    )


def sharing_file_system(disks: Sequence[Disk]) -> list[list[Disk]]:
    """Return the groups of working disks that are on one file system, and so fill together."""
    groups: dict[int, list[Disk]] = {}
    for disk in disks:
        if disk.is_working and disk.use != DiskUse.DRAINED:
            groups.setdefault(disk.device, []).append(disk)
    return [group for group in groups.values() if len(group) > 1]


def space_of(disks: Sequence[Disk]) -> tuple[int, int]:
    """Return the free and total bytes of these disks, counting each file system once."""
    # A quota may leave a dataset less than its pool has free, so the largest figure counts.
    ordered = sorted(disks, key=lambda disk: disk.free_bytes)
    free = {disk.device: disk.free_bytes for disk in ordered}
    used = {(disk.device, disk.dataset): disk.total_bytes - disk.free_bytes for disk in ordered}
    return sum(free.values()), sum(free.values()) + sum(used.values())


def by_drive(disks: Sequence[Disk]) -> list[list[Disk]]:
    """Group the disks that can fail together, and so count as one disk.

    Two disks are in one group if they share a drive or a file system, or if a third disk shares
    something with both. The groups and their members keep the order of `disks`.
    """
    groups: list[tuple[set[object], list[int]]] = []
    for place, disk in sorted(enumerate(disks), key=lambda one: one[1].use not in _KEEPING_BODIES):
        # A group is the keys of its hardware, and the positions of its disks in `disks`.
        parts, places = _parts_of(disk), [place]
        touched = [group for group in groups if not parts.isdisjoint(group[0])]
        if touched and disk.use not in _KEEPING_BODIES:
            # A volume that was drained or given up no longer ties its drives together.
            touched[0][1].append(place)
            continue
        for group in touched:
            groups.remove(group)
            parts, places = parts | group[0], places + group[1]
        groups.append((parts, places))
    ordered = sorted(sorted(places) for _, places in groups)
    return [[disks[place] for place in places] for places in ordered]


def _parts_of(disk: Disk) -> set[object]:
    """Return keys for the drives and the file system of a disk, to compare with other disks.

    The number of a failed disk's file system may since have gone to another file system. So it is
    used only if no drives are known, and never matches the number of a working disk.
    """
    parts: set[object] = {drive.key for drive in disk.drives}
    if disk.is_working or not parts:
        parts.add((disk.is_working, disk.device))
    return parts


def sharing_drive(disks: Sequence[Disk]) -> list[list[Disk]]:
    """Return the groups of two or more working disks that can fail together."""
    groups = (
        [disk for disk in group if disk.is_working and disk.use != DiskUse.DRAINED]
        for group in by_drive(disks)
    )
    return [group for group in groups if len(group) > 1]


def sum_by_file_system(disks: Sequence[Disk], bytes_of: Callable[[Disk], int]) -> int:
    """Add up `bytes_of` over these disks, counting each file system only once."""
    return sum({disk.device: bytes_of(disk) for disk in disks}.values())


def separate_sizes(disks: Sequence[Disk]) -> list[int]:
    """Return the size of each drive that is to keep bodies; negative if it has failed."""
    sizes = []
    for group in by_drive(disks):
        counted = [disk for disk in group if disk.use in {DiskUse.IN_USE, DiskUse.REPLACED}]
        if working := [disk for disk in counted if disk.is_working]:
            sizes.append(space_of(working)[1])
        elif counted:
            sizes.append(-space_of(counted)[1])
    return sizes
