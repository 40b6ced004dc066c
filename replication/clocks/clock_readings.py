"""Reads this node's clocks, and stores a reading whenever the wall clock has jumped."""

from dataclasses import asdict, fields, replace

from django.conf import settings

from replication.clocks.core import clock_history
from replication.clocks.core.clock_history import Reading
from replication.models import ClockReading
from rs3gw.common import clock, database
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit
from rs3gw.storage.rows import observe_all_clocks

READINGS_MAX = 50
TOLERANCE_MS_MIN = 2000
# A repair stores registers without advancing the shards.
_NEWEST = (
    "SELECT MAX(hlc) FROM storage_clockshard UNION ALL SELECT MAX(hlc) FROM replication_register"
)
_FIELDS = [field.name for field in fields(Reading)]
_stored_rows = prepared(ClockReading.objects.order_by("pk").values_list(*_FIELDS))


def tolerance_ms() -> int:
    return max(TOLERANCE_MS_MIN, int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000))


def read_now() -> Reading:
    return Reading(
        newest_hlc=max(newest or 0 for (newest,) in database.fetch_all(_NEWEST, ())),
        boot_id=clock.boot_id(),
        uptime_ms=clock.uptime_ms(),
        wall_ms=clock.now_ms(),
    )


def stored() -> list[Reading]:
    """Return the readings since the last correction, the oldest first."""
    return [Reading(**dict(zip(_FIELDS, row, strict=True))) for row in _stored_rows()]


def ahead_ms() -> int:
    """Return how far in the future this node has stored times; 0 within the tolerance."""
    readings, now = stored(), read_now()
    found = clock_history.ahead_ms(clock_history.to_periods(readings, now), now)
    return found if found > tolerance_ms() else 0


def record_jump() -> bool:
    """Store a reading if the clock has jumped or the machine has booted; return whether it has."""
    readings, now = stored(), read_now()
    jump_ms = now.jump_since(readings[-1]) if readings else None
    if jump_ms is not None and abs(jump_ms) <= tolerance_ms():
        return False
    now = replace(now, is_set_back=ahead_ms() > 0)

    def store() -> None:
        if now.is_set_back:
            # So every timestamp of the new period is above all earlier ones.
            observe_all_clocks(now.newest_hlc)
        row = ClockReading.objects.create(**asdict(now))
        ClockReading.objects.filter(pk__lte=row.pk - READINGS_MAX).delete()

    commit.run(store)
    return True


def start_over(*, unchecked_since_ms: int) -> None:
    """Forget the wrong periods, in the transaction that has corrected their times."""
    ClockReading.objects.all().delete()
    ClockReading.objects.create(**asdict(read_now()), unchecked_since_ms=unchecked_since_ms)
