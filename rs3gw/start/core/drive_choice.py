"""Decides where the node of `rs3gw server /data{1...4}` has its files on those drives.

The drives vote, because one of them may not be what it seems: the mount point of a drive that is
not mounted can have the files of a node that was once started before the drives were there.

A wrong choice of the index loses nothing: the verdict compares that database with the drives.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from rs3gw.start.core.evidence import Folder, Reach
from rs3gw.start.core.new_nodes import OUR_STORE


class Drive(NamedTuple):
    """A drive's top folder, and the hidden folder that a node uses beside MinIO's files."""

    top: Folder
    hidden: Folder


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """Where the node has its files.

    Attributes:
        folders: The node's folder on each drive.
        index: The folder that has the index or can recover it; None if no drive does.
        data_dir: `index`, or else the folder that a new node would use.
        strangers: Drives that have the files of another node, and lost the vote.
        tie: Two drives of different nodes, if neither node has won the vote.
    """

    is_beside_minio: bool
    folders: tuple[Folder, ...]
    index: Folder | None
    data_dir: Folder
    strangers: tuple[str, ...] = ()
    tie: tuple[str, ...] = ()

    @property
    def has_node(self) -> bool:
        """Whether a node has used any of the folders."""
        return any(one.name is not None for one in self.folders)

    @property
    def is_of_another_store(self) -> bool:
        """Whether the folders have no node, but the data of another program."""
        traces = [one.trace for one in self.folders if one.trace]
        return not self.has_node and any(one.store != OUR_STORE for one in traces)

    @property
    def older_indexes(self) -> list[str]:
        """The other folders of this node that have had its index."""
        others = (one for one in self.folders if one != self.data_dir and one.node is not None)
        return [one.path for one in others if one.path not in self.strangers]

    @property
    def must_wait(self) -> bool:
        """Whether a drive that does not answer may have all that there is of a store."""
        is_silent = any(one.reach is Reach.SILENT for one in self.folders)
        is_before_takeover = self.is_beside_minio and not self.has_node
        return is_silent and self.index is None and not is_before_takeover


def choose(drives: Sequence[Drive], *, may_recover: bool, failed: str = "") -> Layout:
    """Decide which node these drives belong to, and which folder is its data directory.

    Args:
        may_recover: Whether the index may move to another drive that has a backup of it.
        failed: The folder whose failure has restarted the node; it gets no index.
    """
    # On a single drive, a node at its top was there before MinIO.
    prefers_top = len(drives) == 1
    voters, tie = _majority(drives, lambda one: _is_beside_minio(one, prefers_top=prefers_top))
    is_beside_minio = bool(voters and _is_beside_minio(voters[0], prefers_top=prefers_top))

    def folder_of(drive: Drive) -> Folder:
        return drive.hidden if is_beside_minio else drive.top

    winners, tie_of_names = _majority(voters, lambda one: _voting_name(folder_of(one)))
    own_names = {None, "", *(folder_of(one).name for one in winners)}
    strangers = [
        one
        for one in drives
        if (one not in voters and one.top.name is not None)
        or (winners and folder_of(one).name not in own_names)
    ]
    if not tie and all(folder_of(one).name is None for one in voters):
        # No new node replaces one on mounted drives, however many of MinIO's drives are added.
        tie = next(((one.top.path, voters[0].top.path) for one in strangers if one.top.device), ())
    usable = [one for one in drives if one not in strangers and not one.top.is_unknown] or drives
    index = _choose_index([folder_of(one) for one in usable], failed, may_recover=may_recover)
    # A drive without MinIO's files may be the empty place of one that is not mounted.
    first = next((one for one in usable if one.top.has_minio or not is_beside_minio), usable[0])
    return Layout(
        is_beside_minio=is_beside_minio,
        folders=tuple(map(folder_of, drives)),
        index=index,
        data_dir=index or folder_of(first),
        strangers=tuple(one.top.path for one in strangers),
        tie=tie or tie_of_names,
    )


def _is_beside_minio(drive: Drive, *, prefers_top: bool) -> bool | None:
    """Return whether this drive has its node in the hidden folder; None if it does not tell."""
    if drive.top.name is not None and (prefers_top or drive.hidden.name is None):
        return False
    return True if drive.top.has_minio or drive.hidden.reach is Reach.PRESENT else None


def _voting_name(folder: Folder) -> str | None:
    """Return the node for which a folder votes. A member may have got the disks of a dead one."""
    is_disk_of_member = folder.cluster_id and folder.node is None
    return None if is_disk_of_member else folder.name or None


def _majority(
    drives: Sequence[Drive], vote_of: Callable[[Drive], Hashable]
) -> tuple[list[Drive], tuple[str, ...]]:
    """Return the drives with the winning vote, and one drive of each side if there is a tie.

    Mounted file systems count first: mount points without a drive all lie on the system's disk.
    """
    sides: defaultdict[Hashable, list[Drive]] = defaultdict(list)
    for drive in drives:
        if (vote := vote_of(drive)) is not None:
            sides[vote].append(drive)

    def weight(side: list[Drive]) -> tuple[int, int]:
        return len({one.top.device for one in side} - {0}), len(side)

    ranked = sorted(sides.values(), key=weight, reverse=True)
    is_tie = len(ranked) > 1 and weight(ranked[0]) == weight(ranked[1])
    tie = (ranked[0][0].top.path, ranked[1][0].top.path) if is_tie else ()
    return (ranked[0] if ranked else []), tie


def _choose_index(folders: Sequence[Folder], failed: str, *, may_recover: bool) -> Folder | None:
    """Return the folder with the newest index, or else the best place for a recovered one."""
    folders = [one for one in folders if one.path != failed]
    working = [one for one in folders if one.disk_of is not None and one.is_writable]
    if not (may_recover and working and any(one.has_backup for one in folders)):
        working = [one for one in folders if one.node is not None]
    return max(working, key=_rank, default=None)


def _rank(folder: Folder) -> tuple[float, ...]:
    return folder.index_made_at, folder.has_key, folder.has_backup, folder.free_bytes
