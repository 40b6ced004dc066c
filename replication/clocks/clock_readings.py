"""Reads this node's clocks, and stores a reading whenever the wall clock has jumped."""

from dataclasses import asdict, fields, replace

from django.conf import settings
from django.db.models import Max

from replication.clocks.core import clock_history
from replication.clocks.core.clock_history import Reading
from replication.models import ClockReading
from replication.models.register import Register
from rs3gw.common import clock
from rs3gw.storage import clock_shards, commit
from rs3gw.storage.models import ClockShard
from rs3gw.storage.rows import observe_clock

READINGS_MAX = 50
TOLERANCE_MS_MIN = 2000


def tolerance_ms() -> int:
    return max(TOLERANCE_MS_MIN, int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000))


def read_now() -> Reading:
    # A repair stores registers without advancing the shards.
    tables = (ClockShard.objects, Register.objects)
    return Reading(
        newest_hlc=max(rows.aggregate(newest=Max("hlc", default=0))["newest"] for rows in tables),
        boot_id=clock.boot_id(),
        uptime_ms=clock.uptime_ms(),
        wall_ms=clock.now_ms(),
    )


def stored() -> list[Reading]:
    """Return the readings since the last correction, the oldest first."""
    names = [field.name for field in fields(Reading)]
    return [Reading(**row) for row in ClockReading.objects.order_by("pk").values(*names)]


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
            for shard in range(clock_shards.shard_count()):
                observe_clock(shard, now.newest_hlc)
        row = ClockReading.objects.create(**asdict(now))
        ClockReading.objects.filter(pk__lte=row.pk - READINGS_MAX).delete()

    commit.run(store)
    return True


def start_over(*, unchecked_since_ms: int) -> None:
    """Forget the wrong periods, in the transaction that has corrected their times."""
    ClockReading.objects.all().delete()
    ClockReading.objects.create(**asdict(read_now()), unchecked_since_ms=unchecked_since_ms)
