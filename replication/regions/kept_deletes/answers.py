"""Records what a person decides about a wave, on any node; the worker carries it out."""

from django.db.models import Max

from replication.log.errors import ControlError
from replication.models import DeleteHold
from replication.regions.kept_deletes import kept_versions, wave_registers
from replication.regions.kept_deletes.core.waves import Action, Answer
from rs3gw.common import clock
from rs3gw.people import current_login
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name


def mark_as_usual(hold: DeleteHold, *, author: str) -> None:
    if not hold.is_wave:
        raise ControlError("These deletes wait for approval. Release them or reject them.")
    give(hold.name, Action.USUAL, author=author)


def give(name: str, action: Action, *, author: str, into: str = "") -> None:
    """Answer a wave, or raise `ControlError` or `OwnPersonNeeded`."""
    current_login.require_own_person("decide about kept deletes")
    wave = wave_registers.read(name)
    if wave and wave.is_released and action is Action.RELEASE:
        return
    if wave is None or wave.is_released:
        raise ControlError("These deletes were released, so nothing of them is kept any more.")
    if action is Action.USUAL and not wave.is_open:
        raise ControlError("An undo of these deletes was started. Undo them again or release them.")
    if into and (problem := check_new_bucket_name(into)):
        raise ControlError(problem)
    former = wave.answer or Answer(action="", author="", at_ms=0)
    usual = {Action.USUAL: wave.tally.older, Action.RELEASE: former.usual}.get(action, 0)
    through_hlc = 0
    if action is Action.RELEASE:
        through_hlc = kept_versions.of_wave(name).aggregate(last=Max("hlc"))["last"] or 0
    answer = Answer(
        action=action.value,
        author=author,
        at_ms=max(clock.now_ms(), former.at_ms + 1),
        through_hlc=through_hlc,
        into=into,
        usual=usual,
    )
    wave_registers.save(name, answer, author=author)
