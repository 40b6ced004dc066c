"""Deletes this node's spare files of a body, after other nodes have proven that they keep it.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. A file is *spare* if the placement plan no longer
wants it here. The nodes that should keep the body prove their files by reading them.
"""

from collections.abc import Sequence
from contextlib import suppress

from replication.models import DropMark, HealingItem
from rs3gw.bodies import body_queue, checked_codes, indexed_sizes
from rs3gw.bodies.census import body_states, recording
from rs3gw.bodies.census.body_states import BodySnapshot
from rs3gw.bodies.core.body_facts import RegionState
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.steps import file_proofs
from rs3gw.bodies.steps.batch_pacing import first_to_prove
from rs3gw.bodies.steps.body_locks import body_locks
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import body_locations, body_upkeep, collector_lock
from rs3gw.storage.errors import StorageError

# Drops are postponed by this time while a backup of this node reads its files.
PAUSED_SECONDS = 10.0
NOT_PROVEN = "it stays here, because a node that should have it has not read an intact copy"
NOT_DELETED = "its spare copy could not be deleted"


def run(items: Sequence[HealingItem]) -> None:
    """Mark the spare files of a batch of queue items, collect the proofs, and delete the files.

    A marked file does not count as a proof for other nodes. The marks are committed first, so that
    two nodes never both delete a file because the other has one. `rs3gw.bodies.core.body_steps` has
    the full argument.
    """
    with body_locks(first_to_prove(items)) as ours:
        hashes, view = [item.sha256 for item in ours], body_states.current_view()
        bodies = body_states.read(hashes, view)
        names = [name for body in bodies for name in _spare_files(body, view.region)]
        marks = [DropMark(sha256=name, marked_at=clock.utcnow()) for name in names]

        def unmark() -> None:
            database.execute_many(recording.UNMARK, [pieces.name_range(name) for name in hashes])

        def mark() -> None:
            # A drop that has crashed may have marked other files.
            unmark()
            DropMark.objects.bulk_create(marks)

        commit.run(mark)
        try:
            with collector_lock.try_collector_lock(heeds_region=False) as may_delete:
                if may_delete:
                    _drop_marked(ours, set(names), marked_at=clock.now())
                else:
                    body_queue.postpone(ours, PAUSED_SECONDS)
        finally:
            commit.run(unmark)
            body_queue.note_changes(hashes)


def _spare_files(body: BodySnapshot, region: RegionState) -> list[str]:
    """Return the names of this node's files of a body that the plan no longer wants."""
    return [piece.file_name(body.sha256) for piece in Decision(body.state, region).spare]


def _drop_marked(items: Sequence[HealingItem], marked: set[str], *, marked_at: float) -> None:
    """Ask for proofs, and delete the marked files that are still spare after the answers."""
    decisions = body_states.still_wanted(items, body_states.current_view())
    indexed_sizes.correct(decisions)
    proven = file_proofs.confirm({(i.sha256, i.size_bytes): one for i, one in decisions.items()})
    # The members may have changed during a long read.
    view, by_hash = body_states.current_view(), {item.sha256: item for item in decisions}
    problems = {}
    for body in body_states.read(list(by_hash), view):
        item, names = by_hash[body.sha256], _spare_files(body, view.region)
        confirmed = proven.get((item.sha256, item.size_bytes), {})
        is_marked = body.is_marked and marked.issuperset(names)
        if not (is_marked and Decision(body.state, view.region).may_drop(confirmed)):
            problems[item] = NOT_PROVEN
        elif not all([_drop_file(name, marked_at) for name in names]):  # noqa: C419  (each is tried)
            problems[item] = NOT_DELETED
    checked_codes.forget([item.sha256 for item, one in decisions.items() if one.gives_up_form])
    body_queue.finish(decisions.keys() - problems.keys(), "dropped")
    body_queue.record_failures(problems)


def _drop_file(name: str, marked_at: float) -> bool:
    """Delete one file unless it was written after it was marked; return whether it was deleted."""
    if body_upkeep.drop(name, older_than=marked_at):
        return True
    # It may be gone, or in the trash since a crash.
    with suppress(OSError, StorageError):
        body_locations.confirm(name, searches=False)
    return False
