"""Compares a mirror's shared settings and bucket names after they have changed, and repairs them.

A difference begins with a change in one region, or with its restart on older data. That region
then compares, so nothing is read or sent while nothing changes.
"""

from dataclasses import dataclass

from django.db.models import Count, Sum

from replication.log import registers
from replication.regions.agreed import mirror_notices, mirror_terms
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.agreed.mirror_notices import Kind, Notice
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.mirrors import missed_deletions, region_catch_up
from replication.regions.sharing import share_comparison
from rs3gw.common import clock, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

# A change that is on its way has arrived by the next comparison.
INTERVAL_SECONDS = 60.0
Names = frozenset[tuple[str, str]]


@dataclass(slots=True)
class _LastComparison:
    """The fingerprints that were compared last, and scope and name of what differed."""

    at: float = float("-inf")
    settings: object = None
    buckets: object = None
    differing: Names = frozenset()
    resent: Names = frozenset()


_last: dict[str, _LastComparison] = process_state.resettable({})


def compare_if_due(mirror: Mirror) -> bool:
    """Compare what has changed, at most once an interval; return whether more is to be done.

    Raises:
        PeerError: The other region does not answer.
    """
    last = _last.setdefault(mirror.mirror_id, _LastComparison())
    settings, buckets = _settings_fingerprint(), _bucket_fingerprint(mirror)
    are_settings_due = settings != last.settings or bool(last.differing)
    if not are_settings_due and buckets == last.buckets:
        return False
    if clock.monotonic() - last.at < INTERVAL_SECONDS:
        return True
    if are_settings_due:
        _compare_settings(mirror, last)
        last.settings = settings
    if buckets != last.buckets:
        missed_deletions.send(mirror)
        region_catch_up.send_settings_changed_as_standby(mirror)
        last.buckets = buckets
    # Not after a failure: a region that is back must learn of deleted buckets at once.
    last.at = clock.monotonic()
    return bool(last.differing)


def _settings_fingerprint() -> object:
    return registers.fingerprint(*map(registers.kind_of, share_comparison.compared_kinds()))


def _bucket_fingerprint(mirror: Mirror) -> object:
    return mirror, mirror_terms.main_region(mirror), _sum_of_buckets()


def _read_sum_of_buckets() -> object:
    return Bucket.objects.filter(state__in=SERVED_STATES).aggregate(Count("pk"), Sum("pk"))


_sum_of_buckets = cached_while_quiet(_read_sum_of_buckets, marks=bucket_marks)


def _compare_settings(mirror: Mirror, last: _LastComparison) -> None:
    differing = share_comparison.differing_settings(mirror.region)
    lasting = differing & last.differing
    # Sending a setting a second time would not help, and would fill the log.
    unsent, unrepaired = lasting - last.resent, lasting & last.resent
    if unsent:
        share_comparison.resend_differing_settings(mirror.region, author="mirror", only=unsent)
    last.differing, last.resent = differing, lasting
    if unrepaired or not differing:
        notice = Notice(count=len(unrepaired)) if unrepaired else None
        mirror_notices.save(mirror, Kind.DIFFERENT, notice)
