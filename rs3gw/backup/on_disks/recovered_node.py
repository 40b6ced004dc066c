"""Puts a node back into service after its database was restored from the node's own disks.

A node can keep backups of its database on its object disks, with a *journal* of the rows that have
changed since. Each change in the journal has a *position*, a number that only grows.
`disk_recovery` restores a backup, replays the journal, and then finishes in one of two ways:

- If the disks prove that no acknowledged write is missing, it calls `continue_journal` and then
  `go_on`. The node then runs as before.
- Otherwise it calls `await_confirmation`. The node is then *unconfirmed*: it deletes and sends
  nothing until an operator confirms it.

Either way, the disks may have object files that the restored database does not know, and these must
not be deleted as garbage. A *blind period* records the time span from which a disk may have such
files, and `unknown_report.plan_search` schedules the search for them.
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
    """Set the restored database up to continue the journal, which ends at the position `end`.

    Call this inside the transaction of the restore. New changes get positions far above any that
    the former database has reached. So the former database is recognised as older if it is ever put
    back.
    """
    # The triggers leave a "note" for each changed row, from which the journal is written. The ID of
    # a note is its position.
    notes.install_triggers(is_serving=False)
    next_position = opening.position_after(end)
    # Replace all notes by two empty notes. The journal resumes at the note at `end`, and the note
    # at `next_position` makes new changes count on from there.
    notes.set_positions(end, next_position)


def go_on(state: State, link: JournalLink) -> None:
    """Let a node that has lost no write run normally, and keep using the backups on its disks.

    Args:
        state: The node's record of the backups on its disks, which this function saves.
            `state.copies` has an entry for each usable backup, by the ID of its disk.
        link: What the restored backup has recorded about the time when it was made: which disks
            were working, and which blind periods the database had.
    """
    _forget_former_members()
    for disk in disk_list.all_disks():
        # Drop the cached listings ("catalogs") of what the backup on this disk contains.
        copy_writing.delete_catalogs(disk.id)
        if disk.id in state.copies:
            # `returned_ms` is when the disk last came back after an absence. A backup is trusted
            # only while its entry has the same time as its disk, so copy the time to the entry.
            state.copies[disk.id].returned_ms = disk.returned_ms
        elif disk.has_marker and disk.id not in link.working_disks:
            # The disk has been in use (`has_marker`), but did not work when the backup was made. It
            # may have unknown files of any age, so its blind period is all of the past.
            blind_periods.record_used_disk(disk.id)
    # No write was lost, so the recovery adds no blind period. Only those of the backup carry over.
    blind_periods.record_whole_index(link.blind_periods)
    index_copies.save(state)
    # Before its next write, the journal must find out from the disks where it ends.
    opening.resume_at_next_use()
    # Saving None removes the mark of an unconfirmed node.
    node_confirmation.save(None)
    unknown_report.plan_search()
    # Return only once all this would survive a power cut.
    database.wait_for_sync()


def await_confirmation(state: State, doubt: str, last_position: int) -> None:
    """Mark a node that may lack its last writes as unconfirmed, and record the recovery.

    Args:
        state: The node's record of the backups on its disks, which this function saves.
        doubt: The sentence that tells the operator why writes may be missing.
        last_position: The journal's highest position on any disk. The database is set to this
            position, so that the next start does not find the journal newer than the database.
    """
    # Each disk has a generation number, its "stamp", and `DiskStamp` has the numbers that the
    # database expects. Forget the restored expectations, which date from the time of the backup.
    DiskStamp.objects.all().delete()
    notes.set_positions(last_position)
    # From now on, no backup that is on the disks counts as newer than the database.
    newer_index.note_recovery()
    index_copies.save(state)
    reason = f"It was recovered from its disks, and may lack its last changes. {doubt}"
    node_confirmation.mark_unconfirmed(reason=reason)
    _forget_former_members()
    unknown_report.plan_search()


def _forget_former_members() -> None:
    """If the cluster has no other nodes now, forget its former nodes and their addresses."""
    # The cached list of members may be from before the restore.
    cluster.invalidate_cache()
    if not cluster.has_other_members():
        first_node.remove_former_members()
