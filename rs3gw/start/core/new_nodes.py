"""Decides whether a new node may be created in the given folders, and explains why not.

A new node must never be created over existing data, be it a former node's or another object
store's. A starting node calls these functions, and so does `rs3gw setup` before it changes
anything. The functions return a *refusal*: a message for the operator that ends with advice.

A node has two kinds of folder. Its *data directory* has its *index*, the database with the metadata
of all objects. Its *drives*, also called disks, are the folders for the objects' bytes. Without the
index, the files on the drives are of no use.

This module does no I/O. The caller has examined each folder, and describes it in a `Folder`:

- `reach`: Whether the folder could be examined. The value is a phrase such as "does not answer".
- `name`: The name of the node that has used the folder; "" if that name is unreadable, and None if
  no node has marked the folder as its own.
- `trace`: In a folder that no node has marked, a file that belongs to an object store (rs3gw, MinIO
  or another); None if there is no such file.
- `has_backup`: Whether the folder has a backup of an index.
- `cluster_id`: The cluster of the node that has marked the folder as its drive; otherwise "".
"""

import shlex
from collections.abc import Sequence

from rs3gw.start.core.evidence import NEW_NODE_BYTES, Folder, Reach, Trace

OUR_STORE = "rs3gw"
MINIO = "MinIO"
RECOVERY_GUIDE = "docs/guide/recover-from-disks.md"


def why_not_here(
    data_dir: Folder,
    drives: Sequence[Folder],
    *,
    is_member: bool,
    takes_over: bool,
    cluster_id: str = "",
) -> str:
    """Return why no new node may be created in these folders, or "" if nothing prevents that.

    Three things prevent a new node: an unmounted folder, a former node's data, and a trace of an
    object store. A folder that hangs or cannot be read is left to the caller (see `why_unknown`).

    Args:
        is_member: Whether the node joins an existing cluster. It then gets its index from the other
            nodes, and so may use folders that have a former rs3gw node's files.
        takes_over: Whether the node takes over MinIO's drives. An unmounted drive is then no
            obstacle, because MinIO's objects can be read from the other drives.
        cluster_id: The ID of the cluster in the new node's settings; "" if there is none. Even
            without `is_member`, a disk of this cluster is accepted, unless it has a backup of an
            index.
    """
    must_be_mounted = (data_dir,) if takes_over else (data_dir, *drives)
    for folder in must_be_mounted:
        if folder.reach is Reach.UNMOUNTED:
            return why_unknown(folder)
    if not is_member:
        reason = _why_not_over_former_node(data_dir, drives, cluster_id)
        if reason:
            return reason
    for folder in (data_dir, *drives):
        if not folder.trace:
            continue
        may_bring_files_along = is_member and folder.trace.store == OUR_STORE
        if not may_bring_files_along:
            return _describe_trace(folder, folder.trace)
    return ""


def why_unknown(folder: Folder) -> str:
    """Return the refusal for a folder whose content is unknown.

    The folder must be unmounted, silent (it hangs) or unreadable.
    """
    found = f"{folder.path} {folder.reach}" + (f" ({folder.problem})" if folder.problem else "")
    path = shlex.quote(folder.path)
    advice = {
        Reach.UNMOUNTED: (
            "If its line in /etc/fstab is no longer used, remove that. Otherwise mount it, and "
            "start again:\n  sudo mount -a"
        ),
        Reach.SILENT: f"Bring its drive back, and start again. This shows the drive:\n  df {path}",
        Reach.UNREADABLE: (
            "Correct its owner or bring its drive back, or leave it out of the command and the "
            f"settings. This shows who may read it:\n  namei -l {path}"
        ),
    }
    return f"{found}, so it is unknown whether a node has its data there. {advice[folder.reach]}"


def why_no_room(data_dir: Folder) -> str:
    """Return the refusal for a read-only or full data directory of a new node; otherwise ""."""
    if data_dir.reach is not Reach.PRESENT:
        # Nothing is known about the room in a folder that is absent or could not be examined.
        return ""
    if not data_dir.is_writable:
        problem = "cannot be written"
    elif data_dir.free_bytes < NEW_NODE_BYTES:
        problem = "is full"
    else:
        return ""
    return (
        f"{data_dir.path} {problem}, so no node can be created there. Correct that, or name "
        "another folder:\n  RS3GW_DATA_DIR=/another/folder rs3gw serve"
    )


def _why_not_over_former_node(data_dir: Folder, drives: Sequence[Folder], cluster_id: str) -> str:
    """Return the refusal for folders that have a former node's backup or files; otherwise ""."""
    with_backup = [drive for drive in drives if drive.has_backup]
    if with_backup:
        paths = shlex.quote(",".join(drive.path for drive in drives))
        return (
            f"{with_backup[0].path} has the objects of a node, and a backup of its index. If that "
            "node's data directory is only not mounted, mount it. If it is lost, bring the node "
            f"back:\n  rs3gw setup --recover --disks {paths}\n"
            f"For a container, see {RECOVERY_GUIDE}. A new node needs empty disks."
        )
    for folder in (*drives, data_dir):
        was_used_by_a_node = folder.name is not None
        is_of_same_cluster = bool(cluster_id) and folder.cluster_id == cluster_id
        if was_used_by_a_node and not is_of_same_cluster:
            return (
                f"{folder.path} has the files of the node {folder.name or 'that used it before'}, "
                f"but {data_dir.path} does not have that node's index. If the drive with the index "
                "is only not mounted or not named, correct that. If it is lost, restore the "
                "node's backup:\n  rs3gw backup restore FILE --key-file KEY\n"
                "A new node needs empty disks."
            )
    return ""


def _describe_trace(folder: Folder, trace: Trace) -> str:
    """Return the refusal for a folder in which `trace`, a file of an object store, was found."""
    found = f"{folder.path} has data of {trace.store}, such as {trace.file}."
    suggested_dir = shlex.quote(f"{folder.path}-rs3gw")
    elsewhere = f"RS3GW_DATA_DIR={suggested_dir} rs3gw serve"
    if trace.store == OUR_STORE:
        # `identity.json` is the file that marks a folder as a node's data directory.
        return (
            f"{found} The node's identity.json is not in that folder, so this start cannot use the "
            "data. If the node is in another folder, name that one in RS3GW_DATA_DIR. If files "
            "were left out of a copy, copy them too. For a new node, use an empty folder:\n"
            f"  {elsewhere}"
        )
    if trace.store != MINIO:
        return (
            f"{found} A new node would show none of it. Use an empty folder, and copy the objects "
            f"by S3 (docs/reference/import-a-bucket.md):\n  {elsewhere}"
        )
    # The data is MinIO's. A node can take it over (import it), but needs MinIO's `.minio.sys`.
    if "/.minio.sys" in trace.file:
        # A volume is the folder that MinIO was started on. `rs3gw server` is no typo for `rs3gw
        # serve`: it takes such folders as its arguments, as `minio server` does.
        volume, _, _ = trace.file.rpartition("/.minio.sys")
        return (
            f"{found} A new node would show none of it. To take that volume over, name it:\n"
            f"  rs3gw server {shlex.quote(volume)}\nFor a new node, use an empty folder."
        )
    return (
        f"{found} MinIO's folder .minio.sys, which a takeover needs, is not there. Copy that "
        "folder too. If it is lost, let MinIO make it again on the same folders, stop MinIO, and "
        f"start again:\n  minio server {shlex.quote(folder.path)}\n"
        "For a new node, use an empty folder."
    )
