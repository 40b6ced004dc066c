"""Records which changes of paired regions this region has refused, for all of its nodes."""

import logging
from collections.abc import Iterator, Sequence
from typing import Final, NotRequired, TypedDict

from django.db import DatabaseError
from django.db.models import QuerySet

from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models import Refusal, RefusalCause
from replication.regions.refusals import core
from rs3gw.common import cache, clock, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared

logger = logging.getLogger(__name__)
SCOPE = "refusal"
_UNSTORED_MAX = 1000
_IDENTITY: Final = ("bucket", "account", "cause")
# Changes that this process has refused since it last stored their refusal.
_unstored: dict[tuple[str, int], int] = process_state.resettable({})
_clearings = process_state.resettable(core.ClearRateLimiter())
_denials = prepared(
    Refusal.objects.filter(cause=RefusalCause.NOT_ALLOWED).values_list(
        "region", "bucket", "account"
    )
)


class RefusalValue(TypedDict):
    bucket: str
    account: str
    cause: str
    message: str
    # Stored up to 807d75d1: none.
    detail: NotRequired[str]
    key: str
    count: int
    first_ms: int
    last_ms: int


def active_refusals() -> QuerySet[Refusal]:
    """Return the refusals that have not ended, the latest first."""
    return Refusal.objects.filter(last_at__gte=clock.utcnow() - core.LIFETIME)


def with_details(rows: Sequence[Refusal]) -> Iterator[tuple[Refusal, str]]:
    """Yield each refusal with its `core.Detail`, which only its register has."""
    values = REFUSALS.read_all()
    for row in rows:
        value = values.get(f"{row.region}/{row.slot}")
        if value and "detail" in value:
            yield row, value["detail"]
        else:
            yield row, core.detail_by_message(row.message, row.bucket)


def record(  # noqa: PLR0913  (the fields of a refusal)
    *,
    region: str,
    bucket: str,
    account: str,
    cause: str,
    message: str,
    key: str,
    count: int,
    detail: str = "",
) -> None:
    """Record that `count` changes for a bucket were refused; never raises or waits for nodes.

    Args:
        account: The owner of the source bucket in `region`.
        cause: A value of `RefusalCause`.
        detail: A value of `core.Detail`.
        key: The key of one of the changes, "" if it has none.
    """
    now_ms = clock.now_ms()
    refusal = RefusalValue(
        bucket=core.sanitize_text(bucket, 63),
        account=core.sanitize_text(account, 64),
        cause=str(cause),
        message=core.sanitize_text(message),
        detail=str(detail),
        key=core.sanitize_text(key),
        count=max(count, 1),
        first_ms=now_ms,
        last_ms=now_ms,
    )
    try:
        _record(region, refusal)
    except (Rs3gwError, DatabaseError, OSError) as error:
        logger.warning("could not record a refusal of changes from %s: %s", region, error)


def clear(*, region: str, bucket: str, account: str) -> None:
    """Clear the refusal of an account that may write to a bucket now. It never raises."""
    try:
        is_refused = (bucket, account) in _denied_bucket_accounts(region)
        if is_refused and _clearings.take((region, bucket, account), clock.utcnow()):
            cause = RefusalCause.NOT_ALLOWED
            dismiss_all(region, bucket=bucket, account=account, cause=cause, author="")
    except (Rs3gwError, DatabaseError, OSError) as error:
        logger.warning("could not end a refusal of changes from %s: %s", region, error)


def dismiss_all(region: str, *, author: str, **fields: str) -> int:
    """Dismiss a region's refusals, or those with a `bucket`, `account` or `cause`; count them.

    Each is shown again if it happens again.
    """
    slots = list(Refusal.objects.filter(region=region, **fields).values_list("slot", flat=True))
    for slot in slots:
        write_register(REFUSALS, f"{region}/{slot}", None, author=author)
    return len(slots)


@cache.cached
def _denied_bucket_accounts(region: str) -> frozenset[tuple[str, str]]:
    return frozenset((bucket, account) for by, bucket, account in _denials() if by == region)


def _record(region: str, refusal: RefusalValue) -> None:
    now, count = clock.utcnow(), refusal["count"]
    identity = {name: refusal[name] for name in _IDENTITY}
    stored = active_refusals().filter(region=region, **identity).first()
    if stored is None:
        used = dict(Refusal.objects.filter(region=region).values_list("slot", "last_at"))
        slot = core.choose_slot("/".join(identity.values()), used, now)
        if slot is None:
            return
        _unstored.pop((region, slot), None)
    else:
        slot = stored.slot
        count += _unstored.pop((region, slot), 0)
        age = now - stored.last_at
        if not core.is_rewrite_due(stored_count=stored.count, new_count=count, stored_age=age):
            if len(_unstored) < _UNSTORED_MAX:
                _unstored[region, slot] = count
            return
        refusal["count"] = count + stored.count
        refusal["first_ms"] = round(stored.first_at.timestamp() * 1000)
    write_register(REFUSALS, f"{region}/{slot}", refusal)


def _apply(name: str, value: RefusalValue | None) -> None:
    region, _, slot = name.partition("/")
    rows = Refusal.objects.filter(region=region, slot=int(slot))
    rows.delete()
    if value is not None:
        rows.create(
            region=region,
            slot=int(slot),
            message=value["message"],
            key=value["key"],
            count=value["count"],
            first_at=clock.from_ms(value["first_ms"]),
            last_at=clock.from_ms(value["last_ms"]),
            **{field: value[field] for field in _IDENTITY},
        )
    cache.invalidate()


REFUSALS = registers.Kind(SCOPE, RefusalValue, apply=_apply)
