"""Whether a mirror's deletes can be undone here, or wait for approval. Each region decides."""

from typing import TypedDict

from django.conf import settings

from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from rs3gw.people import current_login

SCOPE = "delete-undo"
PERMISSION = "replication.change_replicationregion"


class Choice(TypedDict):
    mirror_id: str


def get_mirror(region: str) -> Mirror:
    mirror = mirror_terms.active_mirror_with(region)
    if mirror is None:
        raise ControlError(f"This region has no mirror with {region}. Run rs3gw mirror for a list.")
    return mirror


def is_chosen(mirror: Mirror) -> bool:
    choice = CHOICES.read(mirror.region)
    return choice is not None and choice["mirror_id"] == mirror.mirror_id


def is_in_effect(mirror: Mirror) -> bool:
    return is_chosen(mirror) and not obstacle()


def obstacle() -> str:
    """Return why this region cannot keep deleted objects; "" if it can."""
    if not settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS:
        return "RS3GW_DELETE_UNDO_PERIOD is 0. Set it on all nodes of this region first."
    return ""


def start_with_mirror(mirror: Mirror, *, author: str) -> None:
    if not obstacle():
        _save(mirror, can_undo=True, author=author)


def choose(region: str, *, can_undo: bool, author: str) -> None:
    """Choose how later deletes are treated; what is kept or held stays so."""
    current_login.require_own_person("choose how deletes are treated")
    mirror = get_mirror(region)
    if can_undo and (reason := obstacle()):
        raise ControlError(reason)
    if can_undo != is_chosen(mirror):
        _save(mirror, can_undo=can_undo, author=author)


def _save(mirror: Mirror, *, can_undo: bool, author: str) -> None:
    value = Choice(mirror_id=mirror.mirror_id) if can_undo else None
    write_register(CHOICES, mirror.region, value, author=author)


def regions_without_undo() -> list[str]:
    """Return the regions whose deletes arrive here by a mirror, and still wait for approval."""
    return [
        one.region
        for one in mirror_terms.active_mirrors()
        if mirror_terms.roles(one).takes_writes(one.region) and not is_chosen(one)
    ]


CHOICES = registers.Kind(SCOPE, Choice)
