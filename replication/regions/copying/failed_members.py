"""Finds the rules whose changes a member that is down has not sent, so that a job sends them.

Every node has the versions of that member in its index, and knows how far its lanes had come.
"""

from collections.abc import Iterable
from functools import lru_cache

from replication.log import registers
from replication.regions.copying import receipt_tally
from replication.regions.copying.coverage import RuleReceipt
from replication.regions.core.lane_reports import Progress
from replication.regions.sending import lane_progress
from rs3gw.common import database, process_state
from rs3gw.storage.models import Bucket

_CHANGED_BUCKETS = (
    "SELECT b.name FROM storage_bucket b WHERE (b.create_actor = %s AND b.create_seq > %s) "
    "OR b.id IN (SELECT bucket_id FROM storage_objectversion WHERE actor = %s AND seq > %s "
    "UNION SELECT v.bucket_id FROM storage_versionattribute a JOIN storage_objectversion v "
    "ON v.actor = a.actor AND v.seq = a.seq WHERE a.set_actor = %s AND a.set_seq > %s)"
)


def with_unsent_changes(rules: Iterable[RuleReceipt]) -> list[RuleReceipt]:
    """Return those of these rules for which no lane and no job has sent all of such a member."""
    absent = receipt_tally.absent_frontiers().items()
    return [one for one in (rules if absent else ()) if any(_lacks(one, *dot) for dot in absent)]


def _lacks(one: RuleReceipt, actor: int, last_seq: int) -> bool:
    counted_seq = one.receipt.through.get(str(actor), 0)
    if counted_seq >= last_seq:
        return False
    lane = lane_progress.of_writer(one.rule, actor) or Progress()
    # No report says which changes of other regions the member had to forward.
    if one.rule.forwards:
        return True
    sent_seq = lane.all_sent_through if lane.rules_at_ms >= one.rule.selects_since_ms else 0
    after_seq = max(counted_seq, sent_seq)
    if not after_seq:
        return True
    return after_seq < last_seq and one.rule.bucket in _changed_buckets(actor, after_seq, last_seq)


@process_state.resettable
@lru_cache(maxsize=256)
def _changed_buckets(actor: int, after_seq: int, _last_seq: int) -> frozenset[str]:
    """Return the buckets that a writer has changed after one of its changes."""
    names = {name for (name,) in database.fetch_all(_CHANGED_BUCKETS, (actor, after_seq) * 3)}
    changed = {
        one.part for one in registers.BUCKET_SETTINGS.current(actor=actor, seq__gt=after_seq)
    }
    configured = Bucket.objects.filter(incarnation__in=changed).values_list("name", flat=True)
    return frozenset({*names, *configured})
