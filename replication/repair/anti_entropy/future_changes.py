"""Leaves out of a repair what a clock that is ahead has stamped.

Its lane delivers it later. Once another node has it, its writer can no longer correct its time.
"""

from dataclasses import replace

from django.conf import settings

from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch
from replication.log.member_endpoints import ControlSnapshot
from rs3gw.common import clock, hlc


def acceptable_entries(batch: Batch) -> Batch:
    limit = _newest_hlc()
    events = [
        event
        for event in batch.events
        if event.hlc <= limit
        and all(one.stamp.hlc <= limit for one in entry_conversion.changed_attributes(event))
    ]
    return replace(batch, events=tuple(events))


def acceptable_settings(snapshot: ControlSnapshot) -> ControlSnapshot:
    limit = _newest_hlc()
    buckets = [one for one in snapshot["buckets"] if (one["delete_hlc"] or one["hlc"]) <= limit]
    registers = [one for one in snapshot["registers"] if one["hlc"] <= limit]
    return {**snapshot, "buckets": buckets, "registers": registers}


def _newest_hlc() -> int:
    return hlc.pack(clock.now_ms() + int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000))
