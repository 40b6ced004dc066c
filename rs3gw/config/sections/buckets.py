"""Buckets, with their operator settings, versioning and policy.

Other settings that S3 clients make belong to the bucket's owner and are not exported.
"""

import json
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
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import (
    Section,
    check_policy,
    rest_defaults,
    text_of,
    without_defaults,
)
from rs3gw.console.api.bucket_settings import ConsistencySerializer, ResolutionSerializer
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.s3.api.settings import BucketHistorySerializer
from rs3gw.storage import selectors
from rs3gw.storage.core.names import check_bucket_name
from rs3gw.storage.core.quotas import NO_QUOTA, quota_of
from rs3gw.storage.core.resolution import Strategy
from rs3gw.storage.models import Bucket

VERSIONING = ("Enabled", "Suspended")
_CONSISTENCY = rest_defaults(ConsistencySerializer)
_HISTORY = rest_defaults(BucketHistorySerializer)
_STRATEGY = rest_defaults(ResolutionSerializer) | {"strategy": "last_write_wins"}
# Settings that are stored as JSON text; an empty object deletes them.
_DOCUMENTS = ("backpressure", "delete_guard", "policy")


def _check(name: str, fields: Fields) -> Fields:
    if problem := check_bucket_name(name):
        raise ValueError(problem)
    if fields["versioning"] not in ("", *VERSIONING):
        raise ValueError(f"versioning must be one of {', '.join(VERSIONING)}")
    if fields["policy"]:
        check_policy(fields["policy"], "policy", bucket=name)
    quota_of(fields)
    pressure.limits_from_json(fields["backpressure"], backlog.default_limits())
    guards.limits_from_json(fields["delete_guard"], delete_guard.default_limits())
    wanted = typed(fields["consistency"], _CONSISTENCY, "consistency")
    strategy = typed(fields["conflict_resolution"], _STRATEGY, "conflict_resolution")
    history = typed(fields["history"], _HISTORY, "history")
    bucket_history.check(**history)
    return {
        **fields,
        "history": without_defaults(history, _HISTORY),
        "consistency": _consistency(consistency.make(**wanted)),
        "conflict_resolution": _strategy(conflicts.check_strategy(**_strategy_arguments(strategy))),
    }


def _consistency(modes: Consistency) -> dict[str, Any]:
    return without_defaults(json.loads(modes.to_text()), _CONSISTENCY)


def _strategy(strategy: Strategy) -> dict[str, Any]:
    return dict(json.loads(strategy.to_text() or "{}"))


def _strategy_arguments(strategy: Fields) -> dict[str, str]:
    values = {**_STRATEGY, **strategy}
    return {"kind": values.pop("strategy"), **values}


def _read() -> dict[str, Fields]:
    buckets = Bucket.objects.filter(state__in=selectors.SERVED_STATES)
    return {bucket.name: _fields_of(bucket) for bucket in buckets}


def _fields_of(bucket: Bucket) -> Fields:
    texts = bucket_settings.of(bucket).texts
    history = json.loads(bucket.history or "{}")
    return {
        "owner": bucket.owner,
        "history": {name: history[name] for name in _HISTORY if history.get(name)},
        "versioning": bucket.versioning,
        **{name: getattr(bucket, name) or 0 for name in NO_QUOTA},
        "conflict_resolution": _strategy(conflicts.get_strategy(bucket)),
        **{name: json.loads(texts.get(name, "{}")) for name in _DOCUMENTS},
        "consistency": _consistency(consistency_of(bucket)),
    }


def _save(change: Change, author: str) -> None:
    if change.action == Action.CREATE:
        bucket_writes.create_bucket(name=change.name, owner=change.after["owner"])
    if change.new_values().keys() & NO_QUOTA:
        bucket = selectors.get_bucket(change.name)
        bucket_writes.save_quota(bucket=bucket, quota=quota_of(change.after), author=author)
    for name, value in change.new_values().items():
        # Reload the bucket each time: validating one setting may read another.
        _set(selectors.get_bucket(change.name), name, value, author)


def _set(bucket: Bucket, name: str, value: Any, author: str) -> None:
    """Change one setting. The owner and the quota are saved before."""
    if name in _DOCUMENTS and not value:
        bucket_writes.delete_bucket_setting(bucket=bucket, name=name, author=author)
    elif name == "backpressure":
        bucket_writes.put_backpressure(bucket, value, author=author)
    elif name == "delete_guard":
        held_deletes.put_delete_guard(bucket, value, author=author)
    elif name == "policy":
        text = text_of(value)
        bucket_settings.check_policy(bucket, text)
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=text, author=author)
    elif name == "versioning":
        if not value:
            raise ControlError(
                f"{bucket} is versioned: versioning can be Suspended, but not turned off."
            )
        bucket_settings.check_versioning(bucket, value)
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=value, author=author)
    elif name == "history":
        bucket_history.save(bucket, **value, author=author)
    elif name == "consistency":
        wanted = consistency.make(**value)
        bucket_writes.save_consistency(bucket=bucket, wanted=wanted, author=author)
    elif name == "conflict_resolution":
        conflicts.save_strategy(bucket=bucket, **_strategy_arguments(value), author=author)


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
    remove=lambda name, _: bucket_writes.delete_bucket(bucket=selectors.get_bucket(name)),
)
