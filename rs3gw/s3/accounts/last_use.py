"""When each access key was last used, on any node of the region.

It only helps to decide whether a key can be deleted, so its resolution is a few minutes: a node
stores a use when the last known one is older than that, and spreads it by gossip.
"""

import logging
from datetime import datetime, timedelta

from django.db import DatabaseError
from django.db.models import Q

from cluster.reports import Section
from rs3gw.common import clock, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared
from rs3gw.s3.models import AccessKey
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
RESOLUTION_SECONDS = 300.0
GOSSIP_WINDOW = timedelta(hours=1)
GOSSIP_KEYS_MAX = 500
KEYS_MAX = 10_000

_recorded_at: dict[str, float] = process_state.resettable({})
_last_used = prepared(
    AccessKey.objects.exclude(last_used_at=None)
    .order_by("-last_used_at")
    .values_list("access_key_id", "last_used_at")[:GOSSIP_KEYS_MAX]
)


def record_use(access_key_id: str) -> None:
    """Store that a key was used now, unless a use within the last minutes is stored."""
    now = clock.monotonic()
    last = _recorded_at.get(access_key_id)
    if last is not None and now - last < RESOLUTION_SECONDS:
        return
    if len(_recorded_at) >= KEYS_MAX:
        _recorded_at.clear()
    _recorded_at[access_key_id] = now
    try:
        commit.run_in_background(lambda: _advance_last_used(access_key_id, clock.utcnow()))
    except DatabaseError, Rs3gwError:
        # Not worth a failed request; the next use is stored in a few minutes.
        logger.warning("the last use of access key %s could not be stored", access_key_id)


def _advance_last_used(access_key_id: str, moment: datetime) -> None:
    key = AccessKey.objects.filter(access_key_id=access_key_id)
    is_older = Q(last_used_at=None) | Q(last_used_at__lt=moment)
    key.filter(is_older).update(last_used_at=moment)


def _recent_uses() -> dict[str, int]:
    """Return the keys that were used within the last hour, with the time in ms since 1970."""
    since = clock.utcnow() - GOSSIP_WINDOW
    return {key_id: clock.to_ms(at) for key_id, at in _last_used() if at and at > since}


def _merge_uses(_sender: str, section: dict[str, int]) -> None:
    """Merge the last-use times that another node reports."""
    reported = {
        key_id: clock.from_ms(moment_ms)
        for key_id, moment_ms in list(section.items())[:GOSSIP_KEYS_MAX]
        # Ignore times from a clock that is ahead.
        if 0 < moment_ms <= clock.now_ms()
    }
    known = AccessKey.objects.filter(access_key_id__in=reported)
    for key_id, last_used_at in known.values_list("access_key_id", "last_used_at"):
        if last_used_at is None or last_used_at < reported[key_id]:
            _advance_last_used(key_id, reported[key_id])


# The section of the node's status report in which gossip carries the recent uses of access keys.
SECTION = Section(
    "keys",
    dict[str, int],
    for_members=_recent_uses,
    on_arrival=_merge_uses,
    uses_only_database=True,
)
