"""Decides which folders on the drives of `rs3gw server /data{1...4}` the node uses.

That command gets only a list of drives. `drive_layout` examines them, and calls `choose` to answer
three questions:

1. Are the node's files at the top of each drive (`/data1`), or in a hidden folder beside the files
   of a MinIO that was taken over (`/data1/.rs3gw`)?
2. Which node do the drives belong to?
3. Which folder is the node's *data directory*, with its identity and its database (the *index*)?
   The folders on all drives, this one included, serve as *disks*: they store the objects' bytes.

The drives vote on the first two questions, because a single drive can mislead. For example, /data1
to /data3 have the files of node "a". /data4 is not mounted, and its mount point has the files of a
node "b" that was once started without its drives. Then "a" wins, and /data4 is a *stranger*.

A `Folder` describes what was found in one folder. Three of its attributes hold a node's name:

- `folder.node` is set in a data directory.
- `folder.disk_of` is set on a disk.
- `folder.name` is `node` if that is set, and otherwise `disk_of`.

Each is None if it is not set, and "" if the name cannot be read.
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
        data_dir: The same as `index`. If that is None, the folder that a new node would use, which
            may even be a folder that has failed.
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
        # `trace.store` is the name of that program, and `OUR_STORE` is "rs3gw".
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
    """Decide which node the drives belong to, and which folder is the node's data directory.

    Choosing a folder with an outdated index loses no data, because a later step of the start
    compares the chosen index with the index backups on the drives.

    Args:
        may_recover: Whether the index may be restored from a backup onto another drive. It is False
            for a node with an external database.
        failed: The path of a folder whose failure has made the node restart. This folder is not
            chosen for the index.
    """
    # Question 1: the top folders or the hidden folders?
    is_only_drive = len(drives) == 1
    votes_for_hidden = partial(_votes_for_hidden, is_only_drive=is_only_drive)
    folder_vote_winners, tie = _count_votes(drives, votes_for_hidden)
    # The winners have all voted alike, so the first winner's vote is the result. If all drives
    # abstain, as empty drives do, there are no winners, and the top folders are used.
    is_beside_minio = bool(folder_vote_winners and votes_for_hidden(folder_vote_winners[0]))

    def folder_of(drive: Drive) -> Folder:
        return drive.hidden if is_beside_minio else drive.top

    # Question 2: which node? Nodes of two regions may have one name, so the region comes first.
    foreign, region_tie = _of_other_regions(folder_vote_winners, folder_of)
    node_vote_winners, node_vote_tie = _count_votes(
        [drive for drive in folder_vote_winners if drive not in foreign],
        lambda drive: _voting_name(folder_of(drive)),
    )
    # A folder without a node (None) or with an unreadable name ("") does not contradict the winner.
    accepted_names = {None, "", *(folder_of(drive).name for drive in node_vote_winners)}

    def is_stranger(drive: Drive) -> bool:
        """Return whether a drive has the files of a node that lost one of the votes."""
        # Losing the folder vote makes a stranger only of a drive with a node in its top folder. If
        # the top folders have won, a node in a hidden folder is ignored.
        has_outvoted_top_node = drive not in folder_vote_winners and drive.top.name is not None
        names_other_node = bool(node_vote_winners) and folder_of(drive).name not in accepted_names
        return has_outvoted_top_node or names_other_node or drive in foreign

    strangers = list(filter(is_stranger, drives))
    mounted_strangers = [drive for drive in strangers if drive.top.device != _ROOT_DEVICE]
    winners_lack_node = all(folder_of(drive).name is None for drive in folder_vote_winners)
    if not tie and winners_lack_node and mounted_strangers:
        # For example, a node lives on /data1, and three drives of MinIO are added to the command.
        # They outvote /data1, and a new node would replace the existing node. Report a tie
        # instead, so that the start is refused.
        tie = (mounted_strangers[0].top.path, folder_vote_winners[0].top.path)

    # Question 3: which folder is the data directory? Leave out the strangers, and the drives that
    # are not mounted, hang or cannot be read (`is_unknown`), unless that leaves no drive.
    own_drives = [drive for drive in drives if drive not in strangers and not drive.top.is_unknown]
    candidates = own_drives or drives
    index_folder = _choose_index_folder(
        [folder_of(drive) for drive in candidates], failed, may_recover=may_recover
    )
    # A new node beside MinIO prefers a drive with MinIO's files, because a folder without them may
    # be the empty mount point of an unmounted drive.
    minio_drives = [drive for drive in candidates if drive.top.has_minio]
    drive_for_new_node = minio_drives[0] if is_beside_minio and minio_drives else candidates[0]
    return Layout(
        is_beside_minio=is_beside_minio,
        folders=tuple(map(folder_of, drives)),
        index=index_folder,
        data_dir=index_folder or folder_of(drive_for_new_node),
        strangers=tuple(drive.top.path for drive in strangers),
        tie=tie or region_tie or node_vote_tie,
    )


def _votes_for_hidden(drive: Drive, *, is_only_drive: bool) -> bool | None:
    """Return a drive's vote: True for the hidden folder, False for the top, None to abstain.

    The first case that applies decides:

    - Both folders have a node: `is_only_drive` decides. On the only drive, the node at the top was
      there before MinIO, and wins. Among several drives the vote is for the hidden folder, so that
      a node that was started on this one drive by mistake does not displace the real node.
    - The top folder has a node: the top.
    - The hidden folder or MinIO's files exist: the hidden folder.
    - Otherwise the drive abstains.
    """
    has_node_at_top = drive.top.name is not None
    has_hidden_node = drive.hidden.name is not None
    if has_node_at_top and (is_only_drive or not has_hidden_node):
        return False
    if drive.top.has_minio or drive.hidden.reach is Reach.PRESENT:
        return True
    return None


def _of_other_regions(
    drives: Sequence[Drive], folder_of: Callable[[Drive], Folder]
) -> tuple[list[Drive], tuple[str, ...]]:
    """Return the drives that belong to another region than most do, and those of a tie."""
    folders = sorted(map(folder_of, drives), key=_rank_for_index, reverse=True)

    def region_of(drive: Drive) -> str | None:
        # A disk that was away while its node's secrets changed is still in that node's list.
        folder = folder_of(drive)
        owner = next((one for one in folders if folder.disk_id in one.listed_disks), folder)
        return owner.cluster_id or owner.key_id or None

    winners, tie = _count_votes(drives, region_of)
    losers = [drive for drive in drives if region_of(drive) and drive not in winners]
    indexes = [drive for drive in (*winners, *losers) if folder_of(drive).node is not None]
    if tie and len(set(map(region_of, indexes))) == 1:
        # As many drives are foreign as not, and only one side has a node that could start.
        own_region = region_of(indexes[0])
        return [drive for drive in drives if region_of(drive) not in {None, own_region}], ()
    can_winners_start = any(
        folder.node is not None or folder.has_backup for folder in map(folder_of, winners)
    )
    if indexes and losers and not can_winners_start:
        # A new node would be created on the winners, in place of the outvoted one.
        tie = (indexes[0].top.path, winners[0].top.path)
    return losers, tie


def _voting_name(folder: Folder) -> str | None:
    """Return the name of the node for which a folder votes, or None if the folder abstains.

    A folder abstains if it has no readable name. In a cluster, only data directories vote, because
    a node there may have been given the disks of a dead node, which still bear the old name.
    """
    is_only_a_disk_in_cluster = bool(folder.cluster_id) and folder.node is None
    if is_only_a_disk_in_cluster:
        return None
    return folder.name or None


def _count_votes(
    drives: Sequence[Drive], vote_of: Callable[[Drive], Hashable]
) -> tuple[list[Drive], tuple[str, ...]]:
    """Count the votes of the drives, and return the drives on the winning side and any tie.

    The side with the most mounted file systems wins, and only then the side with the most drives.
    The root file system is not counted, so one mounted drive outvotes any number of mount points
    of unmounted drives. A drive for which `vote_of` returns None abstains.

    Returns:
        The winning drives, and `()`. In a tie: the leading side that comes first in `drives`, and
        the path of one drive from each of the two leading sides.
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


def _choose_index_folder(
    folders: Sequence[Folder], failed: str, *, may_recover: bool
) -> Folder | None:
    """Return the folder with the newest index, or else the best place to recover the index.

    Returns None if no folder has an index and none can recover one.
    """
    folders = [folder for folder in folders if folder.path != failed]
    writable_disks = [
        folder for folder in folders if folder.disk_of is not None and folder.is_writable
    ]
    if may_recover and writable_disks and any(folder.has_backup for folder in folders):
        # With a backup, the index can be restored on any writable disk, so all are candidates.
        # A disk that is a data directory already still ranks first.
        return max(writable_disks, key=_rank_for_index)
    data_dirs = [folder for folder in folders if folder.node is not None]
    return max(data_dirs, key=_rank_for_index, default=None)


def _rank_for_index(folder: Folder) -> tuple[float, ...]:
    """Return a sort key by which the best folder for the index is the greatest.

    The most recently created data directory wins; `index_made_at` is 0 for any other folder. Next
    in importance are the node's secret key, a backup of the index, and the most room.
    """
    return folder.index_made_at, folder.has_key, folder.has_backup, folder.free_bytes
