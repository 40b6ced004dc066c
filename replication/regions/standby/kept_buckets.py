"""Shows the deleted buckets that can be brought back as held changes, which wait for nobody."""

from dataclasses import replace

from replication.models import DeleteHold, HoldState
from replication.regions.kept_deletes import answers, wave_registers
from replication.regions.kept_deletes.core.waves import Action
from replication.regions.standby.held_changes import APPROVED, DELETION, REJECTED, HeldChange
from rs3gw.common import clock
from rs3gw.storage.selectors import find_bucket

DESCRIPTION = "Release what is kept of this deleted bucket. Rejecting brings the bucket back."


def list_changes() -> list[HeldChange]:
    kept = wave_registers.rows().filter(state__in=(HoldState.KEPT, HoldState.HELD))
    last = {one.bucket: one for one in kept.filter(is_bucket_deleted=True).order_by("held_since")}
    return [_as_change(one) for one in last.values() if find_bucket(one.bucket) is None]


def decide(change_id: str, action: Action, *, author: str) -> HeldChange | None:
    """Release a deleted bucket or bring it back; return None if the ID names none."""
    hold = wave_registers.rows().filter(name=change_id, is_bucket_deleted=True).first()
    if hold is None:
        return None
    answers.give(hold.name, action, author=author)
    state = APPROVED if action is Action.RELEASE else REJECTED
    return replace(_as_change(hold), state=state, decided_by=author)


def _as_change(hold: DeleteHold) -> HeldChange:
    return HeldChange(
        id=hold.name,
        bucket=hold.bucket,
        region=hold.region,
        kind=DELETION,
        description=DESCRIPTION,
        author="",
        changed_at=hold.held_since or clock.utcnow(),
        state=HoldState.KEPT.value,
        decided_by="",
    )
