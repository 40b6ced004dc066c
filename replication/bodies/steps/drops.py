"""Deletes spare copies, after the nodes that keep the bodies have read theirs."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from replication.bodies import body_queue, copy_proofs, indexed_sizes
from replication.bodies.census import body_states
from replication.bodies.core import body_steps
from replication.bodies.steps.batch_pacing import first_to_prove
from replication.models import DropMark, HealingItem
from rs3gw.common import clock
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, body_upkeep, collector_lock
from rs3gw.storage.errors import StorageError

# While a backup of this node reads its files.
PAUSED_SECONDS = 10.0
NOT_PROVEN = "it stays here, because a node that should have it has not read an intact copy"
NOT_DELETED = "its spare copy could not be deleted"


def run(items: Sequence[HealingItem]) -> None:
    """See `replication.bodies.core.body_steps` for why the marks come first."""
    items = first_to_prove(items)
    marks = [DropMark(sha256=item.sha256, marked_at=clock.utcnow()) for item in items]
    commit.run(partial(DropMark.objects.bulk_create, marks, ignore_conflicts=True))
    try:
        with collector_lock.try_collector_lock(heeds_region=False) as may_delete:
            if may_delete:
                _drop_marked(items, marked_at=clock.now())
            else:
                body_queue.postpone(items, PAUSED_SECONDS)
    finally:
        names = [item.sha256 for item in items]
        commit.run(DropMark.objects.filter(sha256__in=names).delete)
        body_queue.note_changes(names)


def _drop_marked(items: Sequence[HealingItem], *, marked_at: float) -> None:
    view = body_states.current_view()
    states = body_states.still_wanted(items, view)
    indexed_sizes.correct(states)
    answers = copy_proofs.ask_targets(
        {
            (i.sha256, i.size_bytes): body_steps.targets(one, view.region)
            for i, one in states.items()
        }
    )
    # The members may have changed during a long read.
    view, by_hash = body_states.current_view(), {item.sha256: item for item in states}
    problems = {}
    for body in body_states.read(list(by_hash), view):
        confirmed = [node for node, answer in answers.items() if body.sha256 in answer.held]
        if not (body.is_marked and body_steps.may_drop(body.state, view.region, confirmed)):
            problems[by_hash[body.sha256]] = NOT_PROVEN
        elif not body_upkeep.drop(body.sha256, older_than=marked_at):
            problems[by_hash[body.sha256]] = NOT_DELETED
            # Its file may be gone, or in the trash since a crash.
            with suppress(OSError, StorageError):
                body_locations.confirm(body.sha256, searches=False)
    body_queue.finish(states.keys() - problems.keys(), "dropped")
    body_queue.record_failures(problems)
