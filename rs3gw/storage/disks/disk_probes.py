"""Checks the path of each disk: whose marker is there, whether it answers, how much is free.

A *marker* is a small file in a disk's folder that names the disk, its node and its region.

A healthy disk is checked from the kernel's caches alone, so it can sleep. Only a disk that had a
problem must pass a real write before it is used again.
"""

import errno
import json
import os
import secrets
import shutil
from dataclasses import asdict, replace
from functools import lru_cache, partial
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, disk_check, identity, node_confirmation, path_checks, process_state
from rs3gw.common.crypto import secretbox
from rs3gw.common.private_file import sync_directory, write_durably
from rs3gw.common.slots import Slot
from rs3gw.storage.core.disk_states import MARKER_NAME as MARKER_NAME
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, Marker, Probe, apply_probes
from rs3gw.storage.disks import disk_list, disk_reserve
from rs3gw.storage.disks.body_folders import SLOW_SECONDS, disk_folder, state_after_write_error
from rs3gw.storage.disks.disk_threads import Call, DiskTimeout, threads_of
from rs3gw.storage.disks.shared_space import space_at

MARKER_BYTES_MAX = 4096
TEST_BYTES = 4096
# The result of a probe that nobody waited for is used only if the probe is younger than this.
RESULT_SECONDS_MAX = 10.0
# The ID of this node's cluster; "" without one.
cluster_id: Slot[[], str] = Slot()
# Probes that have not returned, by ID and path. A hanging disk gets no second one.
_unfinished: dict[tuple[str, str], Call[Probe]] = process_state.resettable({})
os.register_at_fork(after_in_child=_unfinished.clear)


def new_disk(path: str) -> Disk:
    return Disk(id=secrets.token_hex(4), path=path)


def key_id(secret_key: str, region: str) -> str:
    """Return what a node without a cluster writes into its markers in place of a cluster's ID."""
    return secretbox.derive_key(secret_key, f"owner of disks/{region}")[:16].hex()


def own_proofs() -> set[str]:
    """Return the IDs by which a marker proves that its disk is of this node's region."""
    keys = (key_id(secret, settings.RS3GW_REGION) for secret in secretbox.node_secrets())
    return {cluster_id(), *keys} - {""}


def with_own_proof(marker: Marker) -> Marker:
    """Return the marker as this node writes it now."""
    if own_cluster := cluster_id():
        return replace(marker, cluster_id=own_cluster, key_id="")
    return replace(marker, key_id=key_id(settings.SECRET_KEY, settings.RS3GW_REGION))


def check_all(node_id: str = "") -> tuple[Disk, ...]:
    """Probe all disks side by side, store their states, and set up new paths of the settings.

    Args:
        node_id: This node's name, if it has no identity yet.
    """
    listed = settings.RS3GW_BODY_DIRS
    if not listed and not disk_list.all_disks():
        return ()
    if not node_id and _is_data_directory_unmounted():
        return disk_list.all_disks()
    node_id = node_id or identity.load().node_id
    disks = disk_list.update(_with_listed_paths)
    probes = _probe_all([disk for disk in disks if disk.path], node_id)

    def apply(current: tuple[Disk, ...]) -> list[Disk]:
        # A probe is outdated if a person or a request has changed its disk meanwhile.
        fresh = {disk.path: probes[disk.path] for disk in current if disk in disks and disk.path}
        now_ms = clock.now_ms()
        return apply_probes(current, fresh, listed=listed, node_id=node_id, now_ms=now_ms)

    for disk in disk_list.update(apply):
        if disk.use == DiskUse.NEW and disk.state in {DiskState.OK, DiskState.FULL}:
            _set_up_listed(disk, node_id)
    return disk_list.all_disks()


def _is_data_directory_unmounted() -> bool:
    """Return whether the data directory is also a disk for bodies, and is no longer mounted.

    Its empty mount point must not be set up as a new disk.
    """
    is_disk = str(settings.RS3GW_DATA_DIR) in settings.RS3GW_BODY_DIRS
    return is_disk and not path_checks.seems_to_exist(identity.path())


def _with_listed_paths(disks: tuple[Disk, ...]) -> list[Disk]:
    known = {disk.path for disk in disks}
    return [*disks, *(new_disk(path) for path in settings.RS3GW_BODY_DIRS if path not in known)]


def _set_up_listed(disk: Disk, node_id: str) -> None:
    """Write the marker of a new disk, unless one has appeared: two paths may be the same folder."""

    def set_up() -> bool:
        if not path_checks.exists(Path(disk.path, MARKER_NAME)):
            write_marker(disk, node_id)
        return _read_marker(disk.path) == with_own_proof(Marker(node_id, disk.id))

    try:
        if disk_folder(disk).run(set_up):
            disk_list.update_disk(disk.id, use=DiskUse.IN_USE)
    except OSError as error:
        state = state_after_write_error(error) or DiskState.FAILING
        problem = f"Its marker cannot be written: {why_not_written(error)}"
        disk_list.update_disk(disk.id, state=state, problem=problem)


def why_not_written(error: OSError) -> str:
    """Return the cause as a sentence; to a service, the system's folders are read-only."""
    hint = " Under systemd, the services may lack this folder: see docs/reference/disks.md."
    return f"{error.strerror}.{hint if error.errno == errno.EROFS else ''}"


def write_marker(disk: Disk, node_id: str) -> None:
    """Create the folder of a disk, and then its marker."""
    root = Path(disk_folder(disk).root)
    root.mkdir(mode=0o700, exist_ok=True)
    sync_directory(root.parent)
    store_marker(disk.path, with_own_proof(Marker(node_id, disk.id)))


def store_marker(path: str, marker: Marker) -> None:
    """Write a disk's marker file durably, leaving out its empty fields."""
    values = {name: value for name, value in asdict(marker).items() if value}
    write_durably(Path(path, MARKER_NAME), json.dumps(values))


def marker_at(disk: Disk) -> Marker | None:
    """Return the marker at the path of a disk; None without one, or if the path does not answer."""
    try:
        return disk_folder(disk).run(partial(_read_marker, disk.path))
    except OSError:
        return None


def probe_path(path: str) -> Probe:
    """Probe a path that a person has named; it must exist."""
    disk = replace(new_disk(path), use=DiskUse.UNUSED)
    try:
        return disk_folder(disk).run(partial(_probe, disk, ""))
    except DiskTimeout:
        return Probe(state=DiskState.HANGING, problem="It does not answer.")


def _probe_all(disks: list[Disk], node_id: str) -> dict[str, Probe]:
    calls = [(disk, _start_probe(disk, node_id)) for disk in disks]
    return {disk.path: _wait_for_probe(disk, call) for disk, call in calls}


def _start_probe(disk: Disk, node_id: str) -> Call[Probe]:
    call = _unfinished.get((disk.id, disk.path))
    if call is None or (call.is_done and clock.monotonic() - call.due_at > RESULT_SECONDS_MAX):
        call = threads_of(f"probe {disk.id}").submit(partial(_probe, disk, node_id))
        _unfinished[disk.id, disk.path] = call
    return call


def _wait_for_probe(disk: Disk, call: Call[Probe]) -> Probe:
    timeout_seconds = settings.RS3GW_DISK_TIMEOUT_SECONDS
    is_done = call.wait(min(SLOW_SECONDS, timeout_seconds))
    late_seconds = threads_of(disk.id).late_seconds()
    if is_done:
        _unfinished.pop((disk.id, disk.path), None)
    else:
        late_seconds = max(late_seconds, clock.monotonic() - call.due_at)
    if late_seconds >= timeout_seconds:
        problem = f"It has not answered for {timeout_seconds:g} s."
        return Probe(state=DiskState.HANGING, problem=problem)
    if not is_done:
        return Probe(state=DiskState.SLOW, problem=f"A check took more than {SLOW_SECONDS:g} s.")
    return call.result()


def _probe(disk: Disk, node_id: str) -> Probe:
    try:
        if disk.use == DiskUse.NEW:
            Path(disk.path).mkdir(parents=True, exist_ok=True)
        usage, space = shutil.disk_usage(disk.path), space_at(disk.path)
        marker = _read_marker(disk.path)
        if node_confirmation.is_rehearsal() and _has_files_of_others(disk, marker):
            problem = "It has files, and a rehearsal takes only empty folders as disks."
            return Probe(state=DiskState.FAILING, problem=problem)
        if marker is None and disk.has_marker and path_checks.is_dir(disk_folder(disk).root):
            write_marker(disk, node_id)
            marker = _read_marker(disk.path)
        marker = _without_id_of_twin(marker) if marker else _marker_from_files(disk.path)
    except FileNotFoundError:
        return Probe(state=DiskState.MISSING, problem="Its folder does not exist.")
    except OSError as error:
        return Probe(state=DiskState.FAILING, problem=f"It cannot be read: {error.strerror}.")
    found = Probe(
        marker=marker,
        is_foreign=marker is not None and marker.is_foreign_to(own_proofs()),
        total_bytes=max(1, usage.used + usage.free),
        free_bytes=max(0, usage.free - disk.kept_bytes),
        device=space.device,
        dataset=space.dataset,
        drives=space.drives,
    )
    try:
        _check_writes(disk, marker)
    except OSError as error:
        state = state_after_write_error(error) or DiskState.FAILING
        return replace(
            found, state=state, problem=f"It cannot be written: {why_not_written(error)}"
        )
    if found.free_bytes < disk_reserve.reserve_bytes(usage.total):
        left = "its reserve and the room for the index are" if disk.kept_bytes else "its reserve is"
        return replace(found, state=DiskState.FULL, problem=f"Only {left} free.")
    return found


def _without_id_of_twin(marker: Marker) -> Marker:
    """Keep a copy of a disk that another cluster has used since from passing for the original."""
    listed = disk_list.find(marker.disk_id)
    if listed and listed.cluster_ids and marker.cluster_id not in {"", *listed.cluster_ids}:
        return marker if marker.cluster_id == cluster_id() else replace(marker, disk_id="")
    return marker


def _marker_from_files(path: str) -> Marker | None:
    """Return a marker without an owner for a folder that has a node's files, but no marker."""
    for root in path_checks.matching(path, "disk-" + "[0-9a-f]" * 8):
        if path_checks.matching(root):
            return Marker("", root.name.removeprefix("disk-"))
    other = Path(path, identity.FILE_NAME)
    if path_checks.exists(other) and not other.parent.samefile(settings.RS3GW_DATA_DIR):
        return Marker("", "")
    return None


def _has_files_of_others(disk: Disk, marker: Marker | None) -> bool:
    if marker is not None:
        return not disk_list.find(marker.disk_id)
    own = ("lost+found", Path(disk_folder(disk).root).name)
    return not disk.has_marker and any(one.name not in own for one in Path(disk.path).iterdir())


def _check_writes(disk: Disk, marker: Marker | None) -> None:
    is_own = marker is not None and marker.disk_id == disk.id
    directory = Path(disk_folder(disk).root if is_own else disk.path)
    os.close(os.open(directory, os.O_RDONLY | os.O_DIRECTORY))
    disk_check.require_writable(directory)
    disk_check.require_not_halted(Path(disk.path, MARKER_NAME))
    if not disk_reserve.has_free_inodes(directory):
        raise OSError(errno.ENOSPC, "it has no inodes left")
    if is_own and disk.state not in {DiskState.OK, DiskState.FULL}:
        test_file = directory / "write-test"
        write_durably(test_file, "x" * TEST_BYTES)
        test_file.unlink()


def _read_marker(path: str) -> Marker | None:
    """Return the marker at a path; None if it is absent or damaged."""
    file = Path(path, MARKER_NAME)
    try:
        status = file.stat()
    except FileNotFoundError:
        return None
    return _parse_marker(file, (status.st_dev, status.st_ino, status.st_ctime_ns))


@process_state.resettable
@lru_cache(maxsize=256)
def _parse_marker(file: Path, _version: tuple[int, int, int]) -> Marker | None:
    with file.open("rb") as opened:
        data = opened.read(MARKER_BYTES_MAX)
    try:
        stored = json.loads(data)
        optional = (str(stored.get(name, "")) for name in ("cluster_id", "former_id", "key_id"))
        return Marker(str(stored["node_id"]), str(stored["disk_id"]), *optional)
    except ValueError, TypeError, KeyError:
        return None
