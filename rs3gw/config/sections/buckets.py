"""Buckets, with their operator settings, versioning and policy.

Other settings that S3 clients make belong to the bucket's owner and are not exported.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from replication.log import backlog, bucket_history, bucket_writes
from replication.log.consistency import of as consistency_of
from replication.log.core import backpressure as pressure
from replication.log.core import consistency
from replication.log.core.consistency import Consistency
from replication.log.errors import ControlError
from replication.regions import conflicts, delete_guard, held_deletes
from replication.regions.core import delete_guard as guards
from rs3gw.config.core.document import Fields, Kind, typed
from rs3gw.config.core.plan import Action
from rs3gw.config.sections.section import Order, Section, text_of, without_defaults
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.s3.core.policies.documents import parse_bucket_policy
from rs3gw.storage import selectors
from rs3gw.storage.core.names import check_bucket_name
from rs3gw.storage.core.quotas import NO_QUOTA, quota_of
from rs3gw.storage.core.resolution import Strategy
from rs3gw.storage.models import Bucket

Setter = Callable[[Bucket, Any, str], None]
VERSIONING = ("Enabled", "Suspended")
_CAREFUL = {"write": "", "read": "local", "degrade_after_seconds": 0}
_HISTORY: dict[str, Any] = {"days": 0, "delete_older": False}
_STRATEGY = {"strategy": "last_write_wins", "resolver": "", "version": ""}


def _check(name: str, fields: Fields) -> Fields:
    problem = check_bucket_name(name)
    if problem:
        raise ValueError(problem)
    if fields["versioning"] not in ("", *VERSIONING):
        raise ValueError(f"versioning must be one of {', '.join(VERSIONING)}")
    if fields["policy"]:
        parse_bucket_policy(text_of(fields["policy"]), bucket=name)
    quota_of(fields)
    pressure.limits_from_json(fields["backpressure"], backlog.default_limits())
    guards.limits_from_json(fields["delete_guard"], delete_guard.default_limits())
    wanted = typed(fields["consistency"], _CAREFUL)
    strategy = typed(fields["conflict_resolution"], _STRATEGY)
    history = typed(fields["history"], _HISTORY)
    bucket_history.check(**history)
    return {
        **fields,
        "history": without_defaults(history, _HISTORY),
        "consistency": _consistency(consistency.make(**wanted)),
        "conflict_resolution": _strategy(conflicts.check_strategy(**_renamed(strategy))),
    }


def _consistency(found: Consistency) -> dict[str, Any]:
    return without_defaults(json.loads(found.to_text()), _CAREFUL)


def _strategy(found: Strategy) -> dict[str, Any]:
    return dict(json.loads(found.to_text() or "{}"))


def _renamed(strategy: Fields) -> dict[str, str]:
    """Return a strategy as keyword arguments of `save_strategy`."""
    values = {**_STRATEGY, **strategy}
    return {"kind": values.pop("strategy"), **values}


def _read() -> dict[str, Fields]:
    buckets = Bucket.objects.filter(state__in=selectors.SERVED_STATES)
    return {bucket.name: _fields_of(bucket) for bucket in buckets}


def _fields_of(bucket: Bucket) -> Fields:
    texts = bucket_settings.of(bucket).texts
    kept = json.loads(bucket.history or "{}")
    return {
        "owner": bucket.owner,
        "history": {name: kept[name] for name in _HISTORY if kept.get(name)},
        "versioning": bucket.versioning,
        **{name: getattr(bucket, name) or 0 for name in NO_QUOTA},
        "conflict_resolution": _strategy(conflicts.get_strategy(bucket)),
        **{name: json.loads(texts.get(name, "{}")) for name in _OBJECTS},
        "consistency": _consistency(consistency_of(bucket)),
    }


def _save(order: Order) -> None:
    change = order.change
    if change.action == Action.CREATE:
        bucket_writes.create_bucket(name=change.name, owner=change.after["owner"])
    if change.news().keys() & NO_QUOTA:
        bucket = selectors.get_bucket(change.name)
        bucket_writes.save_quota(bucket=bucket, quota=quota_of(change.after), author=order.author)
    for name, value in change.news().items():
        if name in _SETTERS:
            # Reload the bucket each time: validating one setting may read another.
            _SETTERS[name](selectors.get_bucket(change.name), value, order.author)


def _set_versioning(bucket: Bucket, status: str, author: str) -> None:
    if not status:
        raise ControlError(f"{bucket} keeps its versions: versioning can only become Suspended.")
    bucket_settings.check_versioning(bucket, status)
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value=status, author=author)


def _set_consistency(bucket: Bucket, value: Fields, author: str) -> None:
    wanted = consistency.make(**value)
    bucket_writes.save_consistency(bucket=bucket, wanted=wanted, author=author)


def _set_strategy(bucket: Bucket, value: Fields, author: str) -> None:
    conflicts.save_strategy(bucket=bucket, **_renamed(value), author=author)


def _set_backpressure(bucket: Bucket, value: Fields, author: str) -> None:
    bucket_writes.put_backpressure(bucket, value, author=author)


def _set_delete_guard(bucket: Bucket, value: Fields, author: str) -> None:
    held_deletes.put_delete_guard(bucket, value, author=author)


def _set_policy(bucket: Bucket, policy: Fields, author: str) -> None:
    text = text_of(policy)
    bucket_settings.check_policy(bucket, text)
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value=text, author=author)


def _or_none(name: str, put: Setter) -> Setter:
    """Wrap a setter so that an empty value deletes the setting."""

    def set_or_delete(bucket: Bucket, value: Any, author: str) -> None:
        if value:
            put(bucket, value, author)
        else:
            bucket_writes.delete_bucket_setting(bucket=bucket, name=name, author=author)

    return set_or_delete


_OBJECTS: Mapping[str, Setter] = {
    "backpressure": _set_backpressure,
    "delete_guard": _set_delete_guard,
    "policy": _set_policy,
}
_SETTERS: Mapping[str, Setter] = {
    "history": lambda bucket, value, author: bucket_history.save(bucket, **value, author=author),
    "versioning": _set_versioning,
    "consistency": _set_consistency,
    "conflict_resolution": _set_strategy,
    **{name: _or_none(name, put) for name, put in _OBJECTS.items()},
}


def _remove(order: Order) -> None:
    bucket_writes.delete_bucket(bucket=selectors.get_bucket(order.change.name))


BUCKETS = Section(
    kind=Kind(
        section="buckets",
        noun="bucket",
        defaults={
            "owner": ROOT,
            "history": {},
            "versioning": "",
            **NO_QUOTA,
            "conflict_resolution": {},
            "backpressure": {},
            "delete_guard": {},
            "policy": {},
            # Last, because afterwards other nodes may have to confirm each change of a setting.
            "consistency": {},
        },
        kept=frozenset({"history", "versioning", "policy", *NO_QUOTA}),
        fixed=frozenset({"owner"}),
        refers={"owner": "users"},
        check=_check,
    ),
    right="storage.change_bucket",
    read=_read,
    save=_save,
    remove=_remove,
)
