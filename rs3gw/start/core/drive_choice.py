"""Decides which folders on the drives of `rs3gw server /data{1...4}` the node uses.

That command gets only a list of drives. `drive_layout` examines them, and calls `choose` to work
out three things:

1. Whether the node's files are at the top of each drive, or, on drives taken over from MinIO, in a
   hidden folder beside MinIO's files.
2. Which node the drives belong to.
3. Which of the node's folders is the *data directory*, the one with the node's identity and the
   *index* (the database with the metadata of all objects). A wrong choice loses nothing, because
   the start afterwards compares the chosen database with the index backups on the drives.

The drives vote on the first two questions, because a single drive can mislead: the mount point of
an unmounted drive may contain the files of a node that was once started without its drives.

A `Folder` describes what was found in one folder. Three of its attributes hold a node's name, which
is None if there is no such node, and "" if the name cannot be read:

- `node` is the node whose data directory the folder is.
- `disk_of` is the node that has claimed the folder as a *disk*, a place for its objects' files.
- `name` is `node`, or `disk_of` if `node` is None.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from rs3gw.start.core.evidence import Folder, Reach
from rs3gw.start.core.new_nodes import OUR_STORE

# A folder's `device` is the number of its file system. The root file system has this number, and is
# where the mount points of unmounted drives lie.
_ROOT_DEVICE = 0


class Drive(NamedTuple):
    """A drive's top folder, and the hidden folder that a node uses beside MinIO's files."""

    top: Folder
    hidden: Folder


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The folders that the node uses on its drives.

    Attributes:
        is_beside_minio: Whether the node uses the hidden folders instead of the top folders.
        folders: The node's folder on each drive, in the order of the drives, `strangers` included.
        index: The folder that has the index or can recover it; None if no drive does.
        data_dir: The same as `index`, or else the folder that a new node would use. Only in the
            second case can this be the folder that `choose` was given as `failed`.
        strangers: The paths of the drives that have another node's files, and were outvoted.
        tie: The paths of two drives that contradict each other, if the vote has no winner. The
            caller must then refuse to start.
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
        return any(folder.name is not None for folder in self.folders)

    @property
    def is_of_another_store(self) -> bool:
        """Whether the folders have no node, but the data of another program."""
        # A `trace` is a file that some object store has left in a folder that no node has claimed.
        traces = [folder.trace for folder in self.folders if folder.trace]
        return not self.has_node and any(trace.store != OUR_STORE for trace in traces)

    @property
    def older_indexes(self) -> list[str]:
        """The paths of this node's former data directories, whose indexes are no longer used."""
        others = (
            folder for folder in self.folders if folder != self.data_dir and folder.node is not None
        )
        return [folder.path for folder in others if folder.path not in self.strangers]

    @property
    def must_wait(self) -> bool:
        """Whether the start must wait for a hanging drive, which may have the only index."""
        # `Reach.SILENT` means that the folder did not answer when it was examined.
        has_hanging_drive = any(folder.reach is Reach.SILENT for folder in self.folders)
        # Before the takeover of MinIO's drives there is no index to wait for.
        is_before_takeover = self.is_beside_minio and not self.has_node
        return has_hanging_drive and self.index is None and not is_before_takeover


def choose(drives: Sequence[Drive], *, may_recover: bool, failed: str = "") -> Layout:
    """Decide which node these drives belong to, and which folder is its data directory.

    Args:
        may_recover: Whether the index may move to another drive, to be restored from a backup.
        failed: The path of a folder whose failure has made the node restart. This folder is not
            chosen for the index.
    """
    # First vote: does the node use the top folders or the hidden folders? If the command has only
    # one drive, and that drive has a node in both places, the node at the top was there before
    # MinIO, and is preferred.
    prefers_top = len(drives) == 1
    place_vote = partial(_is_beside_minio, prefers_top=prefers_top)
    place_winners, tie = _majority(drives, place_vote)
    # All winners have voted alike, so the first one tells the result. If all drives abstain, as
    # empty drives do, there are no winners and no tie, and the top folders are used.
    is_beside_minio = bool(place_winners and place_vote(place_winners[0]))

    def folder_of(drive: Drive) -> Folder:
        return drive.hidden if is_beside_minio else drive.top

    # Second vote, among the winners of the first: the name of the node.
    name_winners, tie_of_names = _majority(
        place_winners, lambda drive: _voting_name(folder_of(drive))
    )
    # A folder without a node (None) or with an unreadable name ("") does not contradict the winner.
    accepted_names = {None, "", *(folder_of(drive).name for drive in name_winners)}

    def is_stranger(drive: Drive) -> bool:
        """Return whether a drive has the files of a node that lost one of the two votes."""
        # Of the losers of the first vote, only a drive with a node in its top folder counts. If the
        # top folders have won, a node that is only in a drive's hidden folder is ignored.
        has_outvoted_node = drive not in place_winners and drive.top.name is not None
        names_other_node = bool(name_winners) and folder_of(drive).name not in accepted_names
        return has_outvoted_node or names_other_node

    strangers = list(filter(is_stranger, drives))
    mounted_strangers = [drive for drive in strangers if drive.top.device != _ROOT_DEVICE]
    winners_lack_node = all(folder_of(drive).name is None for drive in place_winners)
    if not tie and winners_lack_node and mounted_strangers:
        # The winning drives have no node, but an outvoted drive that is really mounted has one.
        # Report that as a tie, so that adding MinIO's drives never replaces an existing node.
        tie = (mounted_strangers[0].top.path, place_winners[0].top.path)

    # Choose the data directory among the remaining drives, or among all if none remains. A folder
    # `is_unknown` if it could not be examined: it is not mounted, hangs or cannot be read.
    remaining = [drive for drive in drives if drive not in strangers and not drive.top.is_unknown]
    usable = remaining or drives
    index = _choose_index([folder_of(drive) for drive in usable], failed, may_recover=may_recover)
    # A new node beside MinIO prefers a drive with MinIO's files, because a folder without them may
    # be the empty mount point of an unmounted drive.
    with_minio = [drive for drive in usable if drive.top.has_minio]
    drive_for_new_node = with_minio[0] if is_beside_minio and with_minio else usable[0]
    return Layout(
        is_beside_minio=is_beside_minio,
        folders=tuple(map(folder_of, drives)),
        index=index,
        data_dir=index or folder_of(drive_for_new_node),
        strangers=tuple(drive.top.path for drive in strangers),
        tie=tie or tie_of_names,
    )


def _is_beside_minio(drive: Drive, *, prefers_top: bool) -> bool | None:
    """Return a drive's vote: True for the hidden folder, False for the top, None to abstain.

    A drive votes for the top if a node is there. Otherwise it votes for the hidden folder if that
    folder or MinIO's files exist. With a node in both folders, `prefers_top` decides.
    """
    has_node_at_top = drive.top.name is not None
    has_hidden_node = drive.hidden.name is not None
    if has_node_at_top and (prefers_top or not has_hidden_node):
        return False
    if drive.top.has_minio or drive.hidden.reach is Reach.PRESENT:
        return True
    return None


def _voting_name(folder: Folder) -> str | None:
    """Return the name of the node for which a folder votes, or None if the folder abstains.

    A folder abstains if it has no readable name. It also abstains if it is only a disk, and not the
    data directory, of a node in a cluster (a member). A member may have been given the disks of a
    dead member, which still bear the old name.
    """
    is_only_disk_of_member = bool(folder.cluster_id) and folder.node is None
    if is_only_disk_of_member:
        return None
    return folder.name or None


def _majority(
    drives: Sequence[Drive], vote_of: Callable[[Drive], Hashable]
) -> tuple[list[Drive], tuple[str, ...]]:
    """Count the votes of the drives, and return the winning drives and the tie.

    The tie is empty, or has the path of one drive from each of the two leading sides. In a tie,
    the leading side that comes first in `drives` is still returned as the winners. A drive for
    which `vote_of` returns None abstains.

    The side with the most mounted file systems wins, and only then the side with the most drives.
    The root file system is not counted, so one mounted drive outvotes any number of mount points
    of unmounted drives.
    """
    sides: defaultdict[Hashable, list[Drive]] = defaultdict(list)
    for drive in drives:
        if (vote := vote_of(drive)) is not None:
            sides[vote].append(drive)

    def weight(side: list[Drive]) -> tuple[int, int]:
        mounted_devices = {drive.top.device for drive in side} - {_ROOT_DEVICE}
        return len(mounted_devices), len(side)

    ranked = sorted(sides.values(), key=weight, reverse=True)
    if not ranked:
        return [], ()
    if len(ranked) == 1:
        return ranked[0], ()
    winners, runners_up, *_ = ranked
    is_tie = weight(winners) == weight(runners_up)
    tie = (winners[0].top.path, runners_up[0].top.path) if is_tie else ()
    return winners, tie


def _choose_index(folders: Sequence[Folder], failed: str, *, may_recover: bool) -> Folder | None:
    """Return the folder with the newest index, or else the best place to recover the index.

    Returns None if no folder has an index and none can recover one.
    """
    folders = [folder for folder in folders if folder.path != failed]
    disks = [folder for folder in folders if folder.disk_of is not None and folder.is_writable]
    if may_recover and disks and any(folder.has_backup for folder in folders):
        # With a backup, the index can be restored on any writable disk, so all are candidates.
        # `_rank` still puts the newest data directory among them first.
        return max(disks, key=_rank)
    data_dirs = [folder for folder in folders if folder.node is not None]
    return max(data_dirs, key=_rank, default=None)


def _rank(folder: Folder) -> tuple[float, ...]:
    """Return a sort key by which the best folder for the index is the greatest.

    The folder that became a data directory last wins. After that come a folder with the node's
    secret key, one with a backup of the index, and the one with the most room.
    """
    return folder.index_made_at, folder.has_key, folder.has_backup, folder.free_bytes
