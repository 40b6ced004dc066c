"""The part of the usage history that the members of some accounts may see.

The history knows buckets by name only, and a name may have been another account's.
"""

from collections.abc import Collection

from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, Value, When

from replication.log import bucket_owners
from rs3gw.common import clock
from rs3gw.common.slots import Slot
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES
from rs3gw.usage.models import SIZES, UsageDay

OTHERS = "(others)"
# Returns the name to show for each user of these accounts, by ID.
user_names: Slot[[Collection[str]], dict[str, str]] = Slot()


def rows_of(accounts: Collection[str]) -> QuerySet[UsageDay]:
    """Return the rows of the accounts' buckets; `shown_user` names no user of another account."""
    is_own_size = Q(pk__in=[])
    for account in accounts:
        is_own_size |= _is_size_of(account)
    sizes = UsageDay.objects.filter(source=SIZES, day=OuterRef("day"), bucket=OuterRef("bucket"))
    created = Bucket.objects.filter(name=OuterRef("bucket"), created_at__date=OuterRef("day"))
    was_foreign = Exists(sizes.exclude(is_own_size)) | Exists(
        created.exclude(owner__in=list(accounts))
    )
    is_own_user = Q(user__in=[*accounts, *user_names(accounts)])
    # On a day with two owners, only the requests of the team's own users are surely its own.
    is_own_traffic = (
        ~Q(source=SIZES) & Exists(sizes.filter(is_own_size)) & (is_own_user | ~was_foreign)
    )
    shown = Case(When(is_own_user | Q(user=""), then=F("user")), default=Value(OTHERS))
    return UsageDay.objects.filter(is_own_size | is_own_traffic).annotate(shown_user=shown)


def _is_size_of(account: str) -> Q:
    """Leave out the buckets of a deleted account that had the same name."""
    since = clock.from_ms(bucket_owners.account_created_ms(account))
    own = Bucket.objects.filter(
        Q(created_at__gte=since) | Q(state__in=SERVED_STATES), owner=account
    )
    is_since = Q(day__gt=since.date()) | Q(day=since.date(), bucket__in=own.values("name"))
    return Q(is_since, source=SIZES, user=account)
