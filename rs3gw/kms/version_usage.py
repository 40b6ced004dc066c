"""Finds whether anything here needs some versions of a key. It is asked only about lost ones.

That reads the whole index, so each call goes on where the last one stopped. A row never changes its
key's version, and new rows get higher IDs.
"""

from django.db.models import Max

from rs3gw.common import clock, process_state, shared_state
from rs3gw.storage.models import MultipartUpload, ObjectState, ObjectVersion

BATCH_IDS = 20_000
_unused_below: dict[frozenset[str], int] = process_state.resettable(
    shared_state.in_supervisor(__name__, {})
)


def is_any_used(versions: frozenset[str], seconds_max: float) -> bool | None:
    """Return None if the time was too short to tell."""
    where = {"headers__encryption__version__in": sorted(versions)}
    if MultipartUpload.objects.filter(**where).exists():
        return True
    rows = ObjectVersion.objects.filter(state=ObjectState.LIVE, **where)
    last = ObjectVersion.objects.aggregate(last=Max("pk"))["last"] or 0
    deadline = clock.monotonic() + seconds_max
    for first in range(_unused_below.get(versions, 0), last + 1, BATCH_IDS):
        _unused_below.update({versions: first})
        if clock.monotonic() > deadline:
            return None
        if rows.filter(pk__gte=first, pk__lt=first + BATCH_IDS).exists():
            return True
    return False
