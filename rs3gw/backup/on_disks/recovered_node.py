"""Finishes the recovery of a node's database from the backup and the journal on its disks.

The journal is the log of the rows that changed after the backup, numbered by positions. If the
recovery provably has every acknowledged write, the recovering code calls `continue_journal` and
then `go_on`. Otherwise it calls `await_confirmation`, and the node deletes and sends nothing until
an operator confirms it.

In both cases a search is scheduled for object files that the recovered database does not know. A
blind period is a time span in which such files may have been written to a disk.

The database's metadata of objects is called the index, and the index's backups on the disks are its
"copies". Triggers record each changed row as a "note", from which the journal is written.
"""

from cluster import selectors as cluster
from rs3gw.backup import newer_index, unknown_report
from rs3gw.backup.journal import notes, opening
from rs3gw.backup.journal.journal_link import JournalLink
from rs3gw.backup.on_disks import copy_writing
from rs3gw.backup.region import first_node
from rs3gw.backup_status import index_copies
from rs3gw.backup_status.index_copies import State
from rs3gw.common import database, node_confirmation
from rs3gw.storage.disks import blind_periods, disk_list
from rs3gw.storage.models import DiskStamp


def continue_journal(end: int) -> None:
    """Set the restored database up to continue the journal after the position `end`.

    Call this inside the transaction of the restore. The next position lies far ahead of any that
    the former database has reached, so that database is recognised as older if it is ever put back.
    """
    notes.install_triggers(is_serving=False)
    next_position = opening.position_after(end)
    # This replaces all notes with an empty one at each of the two positions.
    notes.set_positions(end, next_position)


def go_on(state: State, link: JournalLink) -> None:
    """Let a fully recovered node run as confirmed, protected at once by its existing backups.

    Args:
        state: The record of the backups on the disks, which is saved here. Its `copies` has the
            entry of each backup, by the ID of its disk.
        link: What the restored backup has recorded about the time when it was made: which disks
            were working, and which blind periods the database had.
    """
    _forget_former_members()
    for disk in disk_list.all_disks():
        # A catalog is only a cache of what the backup on a disk contains.
        copy_writing.delete_catalogs(disk.id)
        if disk.id in state.copies:
            # `returned_ms` is when the disk last came back after an absence. A backup is trusted
            # only if its entry has the same time as its disk, so this makes it trusted again.
            state.copies[disk.id].returned_ms = disk.returned_ms
        elif disk.has_marker and disk.id not in link.working_disks:
            # The marker shows that the disk has been in use, but the disk did not work when the
            # backup was made. So it may have files of any age that the database does not know.
            blind_periods.record_used_disk(disk.id)
    # No write was lost, so the recovery adds no blind period. Only those of the backup carry over.
    blind_periods.record_whole_index(link.blind_periods)
    index_copies.save(state)
    # Have the next write of the journal compare the database with the disks first.
    opening.resume_at_next_use()
    # Saving None removes the mark of an unconfirmed node.
    node_confirmation.save(None)
    unknown_report.plan_search()
    # Return only once all this would survive a power cut.
    database.wait_for_sync()


def await_confirmation(state: State, doubt: str, last_position: int) -> None:
    """Mark a node that may lack its last writes as unconfirmed, and record the recovery.

    Args:
        state: The record of the backups on the disks, which is saved here.
        doubt: The sentence that tells the operator why writes may be missing.
        last_position: The highest position on the disks. The database takes it over, so that the
            next start does not find the journal newer than the database.
    """
    # A stamp is a generation number by which a start notices that a disk is older or newer than the
    # database. Forget the numbers that the restored database expects to find.
    DiskStamp.objects.all().delete()
    notes.set_positions(last_position)
    # Record that the database comes from the best of the backups on the disks.
    newer_index.note_recovery()
    index_copies.save(state)
    reason = f"It was recovered from its disks, and may lack its last changes. {doubt}"
    node_confirmation.mark_unconfirmed(reason=reason)
    _forget_former_members()
    unknown_report.plan_search()


def _forget_former_members() -> None:
    """Clear the remains of former members, such as their addresses, if no other node is left."""
    # The cached list of members may be from before the restore.
    cluster.invalidate_cache()
    if not cluster.has_other_members():
        first_node.remove_former_members()
