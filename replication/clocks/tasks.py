"""Background tasks of the recovery from a wrong clock."""

from contextlib import suppress

from django.conf import settings

from replication.clocks import clock_recovery
from replication.log import entry_conversion, event_log
from replication.log.errors import ControlError
from replication.models import ClockReading, ReplicationEventRecord
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.bodies import body_search
from rs3gw.common import clock, hlc
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit, redating
from rs3gw.storage.disks import blobs

_unchecked_readings = prepared(ClockReading.objects.filter(unchecked_since_ms__gt=0).order_by("pk"))


@background_task("replication.clocks.tasks.check_clock", Every(5.0, "check-clock"))
def check_clock(**_: object) -> NextRun:
    """Correct the times that a clock stored while it was ahead, once it is known to be right."""
    return IDLE if clock_recovery.recover() and _finish_correction() else AGAIN


def _finish_correction() -> bool:
    """Do what no request has to wait for; return whether nothing is left."""
    reading = next(iter(_unchecked_readings()), None)
    if reading is None:
        return True
    if clock.now_ms() < reading.wall_ms + settings.RS3GW_COMPARE_MARGIN_SECONDS * 1000:
        return False
    moved = ReplicationEventRecord.objects.filter(hlc__gte=hlc.pack(reading.unchecked_since_ms))
    for row_ids in redating.id_batches(moved.filter(body_size_bytes__gt=0)):
        for entry in event_log.read_rows(row_ids):
            for sha256, _size in entry_conversion.event_bodies(entry.event):
                # The collector spares a file until its date has passed.
                for name in (sha256, *body_search.recorded_pieces([sha256])):
                    blobs.reset_age(name)
    # Tags that lost against a wrong timestamp were not kept here, and may win now. It is refused
    # if no other member is up.
    with suppress(ControlError):
        comparison_jobs.start(author="clock correction")
    commit.run(lambda: ClockReading.objects.filter(pk=reading.pk).update(unchecked_since_ms=0))
    return True
