"""Counts what a wave has kept, and judges whether that is unusual for its bucket."""

from django.db.models import Count, Q, Sum

from replication.regions.delete_guard import delete_counts
from replication.regions.kept_deletes import kept_versions, wave_registers
from replication.regions.kept_deletes.core import waves
from replication.regions.kept_deletes.core.waves import Tally, Wave
from replication.regions.kept_deletes.kept_versions import Deleted
from rs3gw.common import clock, hlc
from rs3gw.storage import selectors
from rs3gw.storage.models import ObjectState, ObjectVersion


def recount(wave: Wave) -> Tally:
    """Count a wave, and save the result if it has changed."""
    is_settled = abs(clock.now_ms() - wave.arrivals.last_ms) > min(
        waves.SETTLE_MS, wave.arrivals.keep_ms
    )
    found = kept_versions.of_wave(wave.name).aggregate(
        deletes=Count("pk"),
        older=Count("pk", filter=Q(headers__kept__is_older=True)),
        size=Sum("size_bytes"),
    )
    some = kept_versions.read_page(wave.name, "", delete_counts.SAMPLE_MAX)
    has_grown = found["older"] > wave.tally.older
    tally = Tally(
        deletes=found["deletes"],
        older=found["older"],
        size_bytes=int(found["size"] or 0),
        sample=tuple(sorted({Deleted.of(one).key for one in some})),
        is_unusual=wave.tally.is_unusual or (has_grown and _is_unusual(wave, found["older"])),
        settled_ms=wave.arrivals.last_ms if is_settled else 0,
    )
    wave_registers.save(wave.name, tally)
    return tally


def _is_unusual(wave: Wave, deletes: int) -> bool:
    bucket = None if wave.deletion else selectors.find_bucket(wave.arrivals.bucket)
    if bucket:
        limits = delete_counts.bucket_limits(bucket)
    else:
        texts = wave.deletion.settings if wave.deletion else {}
        limits = delete_counts.parse_limits(texts.get(delete_counts.SETTING, ""))
    if not limits.count or deletes <= limits.count:
        return False
    # What was written since must not make the wave look small.
    left = ObjectVersion.objects.filter(
        bucket=bucket,
        is_latest=True,
        state=ObjectState.LIVE,
        hlc__lt=hlc.pack(wave.arrivals.began_ms + 1),
    )
    objects = (
        deletes + left.order_by()[: waves.objects_that_matter(deletes, limits.percent)].count()
    )
    usual = waves.usual_limit(
        wave,
        wave_registers.earlier_waves(wave),
        objects=objects,
        has_own_limit=limits != delete_counts.default_limits(),
    )
    return deletes > max(limits.allowed(objects), usual)
