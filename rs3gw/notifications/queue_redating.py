"""Corrects the times of queued notifications, after the clock that issued them was corrected."""

import json
from collections.abc import Mapping
from typing import Any

from rs3gw.common import database
from rs3gw.notifications.core.event_messages import EventFacts
from rs3gw.notifications.models import LogScan, Notification, Stream
from rs3gw.notifications.queue import Item
from rs3gw.storage.redating import Redate

_HLC = EventFacts._fields.index("hlc")
_UPDATE = "UPDATE notifications_notification SET hlc = %s, facts = %s WHERE id = %s"


def redate_queues(after_hlc: int, redate: Redate) -> None:
    """Replace all timestamps after one, in the caller's transaction."""
    for scan in LogScan.objects.filter(since_hlc__gt=after_hlc):
        LogScan.objects.filter(pk=scan.pk).update(since_hlc=redate(scan.since_hlc))
    # A stream is sent in the order of its numbers.
    last: dict[tuple[str, str], int] = {}
    updates = []
    for row in Notification.objects.filter(hlc__gt=after_hlc).order_by("number"):
        place = (row.target, row.stream)
        last[place] = max(redate(row.hlc), last.get(place, 0) + 1)
        updates.append((last[place], _redate_facts(row.facts, redate), row.pk))
    database.execute_many(_UPDATE, updates)
    for stream in Stream.objects.filter(last_hlc__gt=after_hlc):
        newest = max(redate(stream.last_hlc), last.get((stream.target, stream.name), 0))
        Stream.objects.filter(pk=stream.pk).update(last_hlc=newest)


def redate_attached(note: Mapping[str, Any], redate: Redate) -> Mapping[str, Any]:
    """Return the notifications that an event carries, with new timestamps."""
    items = {target: Item(*item) for target, item in note["targets"].items()}
    targets = {
        target: item._replace(hlc=redate(item.hlc), facts=_redate_facts(item.facts, redate))
        for target, item in items.items()
    }
    return {**note, "targets": targets}


def _redate_facts(text: str, redate: Redate) -> str:
    facts = json.loads(text)
    facts[_HLC] = redate(facts[_HLC])
    return json.dumps(facts)
