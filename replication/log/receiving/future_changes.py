"""Keeps out what a clock that is ahead has stamped; its lane delivers it later.

A node that took it would stamp its own changes as late, and the others would refuse these too. Its
writer could also no longer correct its time.
"""

from dataclasses import replace

from django.conf import settings

from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch
from replication.log.member_endpoints import ControlSnapshot
from rs3gw.common import clock, hlc


def acceptable_entries(batch: Batch) -> Batch:
    limit = newest_hlc()
    events = [
        event
        for event in batch.events
        if event.hlc <= limit
        and all(one.stamp.hlc <= limit for one in entry_conversion.changed_attributes(event))
    ]
    return replace(batch, events=tuple(events))


def acceptable_settings(snapshot: ControlSnapshot) -> ControlSnapshot:
    limit = newest_hlc()
    buckets = [one for one in snapshot["buckets"] if (one["delete_hlc"] or one["hlc"]) <= limit]
    registers = [one for one in snapshot["registers"] if one["hlc"] <= limit]
    return {**snapshot, "buckets": buckets, "registers": registers}


def newest_hlc() -> int:
    """Return the latest timestamp that this node takes from another one."""
    return hlc.pack(clock.now_ms() + int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000))
