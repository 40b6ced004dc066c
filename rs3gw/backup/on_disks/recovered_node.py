"""Puts a node back into service after its database was restored from the node's own disks.

A node can keep backups of its database on its object disks, with a *journal* of the rows that have
changed since. If the database is lost, `disk_recovery` restores a backup, replays the journal, and
then finishes in one of two ways:

- If the disks prove that no acknowledged write is missing, it calls `continue_journal` and then
  `resume_service`. The node then runs as before.
- Otherwise it calls `await_confirmation`. The node is then *unconfirmed*: it serves reads, but
  deletes nothing and sends nothing to other servers until an operator confirms it.

The disks may have object files that the restored database does not know, and these must not be
deleted as garbage. A time span in which such files may have been written is a *blind period* of the
disk, and `unknown_report.plan_search` schedules a search for its files. After `await_confirmation`,
all of the past is blind on every disk. After `resume_service`, the past is blind only where it was
before the loss, and on disks that did not work when the backup was made.

In imported names, the "index" is the database, and a "copy" is a backup of it on one disk.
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
    """Set the restored database up to continue the journal, whose last change has the number `end`.

    The journal is fed by a queue in the database: triggers insert a *note* for each changed row.
    A note's auto-incremented ID is the number of the change, its *position* in the journal.

    Call this inside the transaction of the restore.
    """
    # The node serves no requests yet, so the tables need not be locked against writers.
    notes.install_triggers(is_serving=False)
    # `position_after` returns not `end + 1`, but a position far above any that the lost database
    # can have reached. That database is then recognised as outdated if it is ever put back.
    next_position = opening.position_after(end)
    # Replace all notes by two empty ones. The journal resumes reading after the note at `end`, and
    # the note at `next_position` makes the IDs of new notes count on from there.
    notes.set_positions(end, next_position)


def resume_service(state: State, link: JournalLink) -> None:
    """Let a node that has lost no write run normally, and keep using the backups on its disks.

    Args:
        state: The node's record of the backups on its disks, which this function saves.
            `state.copies` has an entry for each usable backup, by the ID of its disk.
        link: Facts from the time when the restored backup was made: which disks were working, and
            which blind periods were still to be searched.
    """
    _forget_former_nodes_if_alone()
    for disk in disk_list.all_disks():
        # Drop the cached listings of what the backup on this disk contains.
        copy_writing.delete_catalogs(disk.id)
        if disk.id in state.copies:
            # `returned_ms` is when the disk last came back after an absence. A backup is trusted
            # only while its entry has the same value as the disk. The recovery has just created
            # this entry, without that value.
            state.copies[disk.id].returned_ms = disk.returned_ms
        elif disk.has_marker and disk.id not in link.working_disks:
            # The disk has been in use (`has_marker`), but did not work when the backup was made. It
            # may have unknown files of any age, so its blind period is all of the past.
            blind_periods.record_used_disk(disk.id)
    # Add the periods that were open at the time of the backup; those from the loop above stay.
    # This also records that the database is complete up to now, so that `plan_search` below does
    # not count the time before the recovery as blind.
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

    The journal stays off while the node is unconfirmed: the restore has removed the journal's
    triggers, and the backup task begins a new journal only on a confirmed node.

    Args:
        state: The node's record of the backups on its disks, which this function saves.
        doubt: The sentence that tells the operator why writes may be missing.
        last_position: The journal's highest position on any disk. The database is set to this
            position, so that the next start does not find the journal newer than the database.
    """
    # To detect an outdated database, the node writes a rising number (a stamp) to each disk, and
    # keeps the expected numbers in these rows. The restored rows are outdated, so the disks would
    # look newer than the database. `note_recovery` below writes their replacement.
    DiskStamp.objects.all().delete()
    # Empty the journal's queue of notes, and let their IDs count on from this position.
    notes.set_positions(last_position)
    # From now on, no stamp or backup that is on the disks counts as newer than the database.
    newer_index.note_recovery()
    index_copies.save(state)
    reason = f"It was recovered from its disks, and may lack its last changes. {doubt}"
    node_confirmation.mark_unconfirmed(reason=reason)
    _forget_former_nodes_if_alone()
    # The node's mark says that the database was restored, so the blind period is all of the past.
    unknown_report.plan_search()


def _forget_former_nodes_if_alone() -> None:
    """If the restored database lists no other member, shut out the cluster's former nodes.

    A node that joined after the database's last change may still be running. Such a node must be
    refused like any removed node, or it would join this node again and bring its deletes along.
    """
    # The cached list of nodes may be from before the restore.
    cluster.invalidate_cache()
    if not cluster.has_other_members():
        first_node.remove_former_members()
