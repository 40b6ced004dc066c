"""Pauses and resumes replication from this region's nodes to other regions.

A pause is part of the region's register. Each node ends it by its own clock and writes no register
then, so a node that was down cannot overwrite a later pause.
"""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from replication.core.pause import Pause
from replication.log.errors import ControlError
from replication.log.sending import link_breakers
from replication.log.writes.register_writes import change_register
from replication.models import ReplicationRegion
from replication.regions.agreed import definitions, own_people
from replication.regions.core.definition_values import RegionValue
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared

PAUSE_DURATION_MAX = timedelta(days=90)
Regions = Sequence[ReplicationRegion]
_stored_pauses = prepared(
    ReplicationRegion.objects.filter(is_enabled=False)
    .exclude(sealed_pairing_key="", sealed_credentials="")
    .values_list("name", "pause")
)


def pause(
    regions: Regions, *, author: str, until: datetime | None = None, reason: str = ""
) -> None:
    """Pause regions; changes wait in the log. An end or a reason replaces a running pause."""
    now = clock.utcnow()
    if not regions:
        raise ControlError("Nothing is replicated to another region, so there is nothing to pause.")
    if not (until or reason or any(region.is_enabled for region in regions)):
        raise ControlError(f"{regions[0].name} is paused.")
    if until and not now < until <= now + PAUSE_DURATION_MAX:
        raise ControlError("A pause must end within the next 90 days, such as tomorrow 06:00.")
    for region in regions:
        own_people.require_for_origin("pause", region.name)
    wanted = Pause(author, now, until and until.astimezone(UTC), reason)
    _update_registers(regions, wanted, author)


def resume(regions: Regions, *, author: str) -> None:
    paused = [region for region in regions if not region.is_enabled]
    if not paused:
        raise ControlError(f"{regions[0].name if regions else 'Replication'} is not paused.")
    _update_registers(paused, None, author)


def _update_registers(regions: Regions, wanted: Pause | None, author: str) -> None:
    changed = []
    for region in regions:
        kind, name = definitions.region_register(region.name, region.home)
        if (value := kind.read(name)) is None:
            raise ControlError(f"{region.name} is not complete yet: give it endpoints and a key.")
        changed.append((kind, name, value))
    running = wanted.to_json() if wanted else None
    for kind, name, value in changed:
        change_register(kind, name, value, _with_pause(value, running), author=author)


def _with_pause(value: RegionValue, running: dict[str, Any] | None) -> RegionValue:
    changed: RegionValue = {**value, "is_enabled": running is None}
    changed.pop("pause", None)
    return changed if running is None else {**changed, "pause": running}


def with_state(
    value: RegionValue, region: ReplicationRegion | None, *, is_enabled: bool, author: str
) -> RegionValue:
    """Complete a register that is saved for another reason; a running pause stays."""
    if is_enabled:
        return _with_pause(value, None)
    if region and region.is_enabled:
        own_people.require_for_origin("pause", region.name)
    running = region.pause if region else None
    return _with_pause(value, running or Pause(author, clock.utcnow()).to_json())


def current_pauses() -> dict[str, Pause]:
    """Return the pause of each paused region."""
    return {name: Pause.from_json(value) for name, value in _stored_pauses()}


def end_expired() -> None:
    for name, running in current_pauses().items():
        if running.is_over(clock.utcnow()):
            same = ReplicationRegion.objects.filter(name=name, pause=running.to_json())
            same.update(is_enabled=True, pause=None)
            link_breakers.probe_soon(link_breakers.region_key(name))
