"""The end of a recovery: the node goes on where it stopped, or waits for a confirmation."""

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
    """Call it in the transaction of the restore. The former database is then known to be older."""
    notes.install_triggers(is_serving=False)
    notes.set_positions(end, opening.position_after(end))


def go_on(state: State, link: JournalLink) -> None:
    """The node has all that it has answered, so it is confirmed, and protected at once."""
    _forget_joining_nodes()
    for disk in disk_list.all_disks():
        copy_writing.delete_catalogs(disk.id)
        if disk.id in state.copies:
            state.copies[disk.id].returned_ms = disk.returned_ms
        elif disk.has_marker and disk.id not in link.working_disks:
            blind_periods.record_used_disk(disk.id)
    blind_periods.record_whole_index(link.blind_periods)
    index_copies.save(state)
    opening.resume_at_next_use()
    node_confirmation.save(None)
    unknown_report.plan_search()
    database.wait_for_sync()


def await_confirmation(state: State, doubt: str, last_position: int) -> None:
    """`last_position` is that of the journal, of which the node has got all that it can."""
    DiskStamp.objects.all().delete()
    notes.set_positions(last_position)
    newer_index.note_recovery()
    index_copies.save(state)
    reason = f"It was recovered from its disks, and may lack its last changes. {doubt}"
    node_confirmation.mark_unconfirmed(reason=reason)
    _forget_joining_nodes()
    unknown_report.plan_search()


def _forget_joining_nodes() -> None:
    cluster.invalidate_cache()
    if not cluster.has_other_members():
        first_node.remove_former_members()
