"""Local changes of buckets: creating and deleting them, and their settings.

Every change raises `WriteRefused` if too few members can be reached: then nothing has changed. It
raises `WriteIndeterminate` if it was made here, but too few nodes confirmed it in time.
"""

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from uuid import uuid4

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from replication.core.events import EventKind, ReplicationEvent
from replication.core.setting_table import LASTING_SETTINGS, SETTINGS, Scope
from replication.log import (
    bucket_state,
    event_log,
    notification_hooks,
    region_hooks,
    register_store,
    registers,
)
from replication.log.core.backpressure import limits_from_json
from replication.log.core.consistency_and_quorum_sizes import Consistency
from replication.log.errors import BucketStillFilling, ControlError
from replication.log.visibility import latest_changes
from replication.log.writes import bucket_consistency, member_backlog, quorum_reads, write_modes
from replication.log.writes.register_writes import local_event, write_local_register
from replication.models import AppliedActor
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.common.slots import Slot
from rs3gw.storage import (
    bucket_rows,
    clock_shards,
    commit,
    rows,
    selectors,
    short_transactions,
    usage,
)
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    InvalidBucketName,
    ProtectedByHistory,
)
from rs3gw.storage.models import Bucket, MultipartUpload, UploadPart

# The specification gives policy and tagging event kinds of their own.
SETTING_KINDS = {
    "policy": (EventKind.PUT_BUCKET_POLICY, EventKind.DELETE_BUCKET_POLICY),
    "tagging": (EventKind.PUT_BUCKET_TAGGING, EventKind.DELETE_BUCKET_TAGGING),
}
OTHER_KINDS = (EventKind.PUT_BUCKET_SETTING, EventKind.DELETE_BUCKET_SETTING)
TEXT_FIELDS = {"policy": "policy", "tagging": "tags"}
BACKPRESSURE = "backpressure"
# Takes a name, an owner and an author, and creates a bucket with the first settings of a team.
create_for_person: Slot[[str, str, str], Bucket] = Slot()
_ACCESS = [name for name, setting in SETTINGS.items() if setting.grants_access]


def setting_scope(bucket: Bucket) -> str:
    return f"bucket:{bucket.incarnation}"


def create_bucket(*, name: str, owner: str = "root") -> Bucket:
    """Create a bucket here and on every node of the region.

    Raises:
        BucketAlreadyOwnedByYou, BucketAlreadyExists: The name is in use.
        InvalidBucketName: New buckets cannot have this name.
        CreationRefused: This region is the standby of a mirror that covers the name.
    """
    write_modes.preflight()
    shard = clock_shards.shard_of(name, "")

    def change() -> tuple[Bucket, ReplicationEvent]:
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        existing = selectors.find_bucket(name)
        if existing is not None:
            raise BucketAlreadyOwnedByYou if existing.owner == owner else BucketAlreadyExists
        problem = check_new_bucket_name(name)
        if problem:
            raise InvalidBucketName(problem)
        region_hooks.check_new_bucket(name)
        bucket = bucket_state.apply_create(
            name=name,
            incarnation=str(uuid4()),
            owner=owner,
            region=settings.RS3GW_REGION,
            stamp=stamp,
        )
        payload = {"owner": owner, "region": bucket.region}
        event = _bucket_event(EventKind.CREATE_BUCKET, bucket, stamp, payload)
        event_log.append(event, shard=shard, position=position)
        return bucket, event

    bucket, event = commit.run(change)
    audit_trail.record_change("bucket", name, None, {"owner": owner})
    try:
        write_modes.replicate_and_wait(event, shard=shard)
        region_hooks.bucket_created(bucket)
    finally:
        _inherit_lasting_settings(bucket)
    return bucket


def _inherit_lasting_settings(bucket: Bucket) -> None:
    earlier = bucket_state.other_incarnations(str(bucket.incarnation))
    for name in LASTING_SETTINGS:
        if (last := registers.BUCKET_SETTINGS.within(*earlier).last_write(name)) and last.value:
            _change_setting(bucket, name, last.value, last.author)


def delete_bucket(*, bucket: Bucket) -> None:
    """Delete an empty bucket on every node; where it holds an object unknown here, it stays.

    Raises:
        BucketNotEmpty: It holds objects or uploads.
        BucketStillFilling: Changes of other nodes in it are on their way here.
    """
    region_hooks.check_deletion(bucket)
    mode = bucket_consistency.write_mode(bucket)
    write_modes.preflight(mode)
    shard = clock_shards.shard_of(bucket.name, "")
    latest_changes.fetch_prefix(bucket.name, "")

    def check() -> int:
        # Lock every shard, so that no object is written to the bucket at the same time.
        rows.lock_all_shards()
        if not selectors.is_bucket_empty(bucket):
            raise BucketNotEmpty
        if bucket.history:
            raise ProtectedByHistory(
                "The bucket keeps its history. An operator must turn that off first."
            )
        return usage.newest_row_id()

    # An emptied bucket may have millions of tombstones. They are read without the lock.
    newest_id = commit.run(check)
    history = bucket_rows.combined_history(bucket)
    fetched = latest_changes.fetch_bucket(bucket.name, history)
    if bucket_state.delete_context(history, fetched) is None:
        raise BucketStillFilling
    short_transactions.delete_in_batches(UploadPart.objects.filter(upload__bucket=bucket))
    short_transactions.delete_in_batches(MultipartUpload.objects.filter(bucket=bucket))

    def change() -> ReplicationEvent:
        check()
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        recent = bucket_rows.combined_history(bucket, after_id=newest_id)
        seen = bucket_state.delete_context(history.merge(recent), fetched)
        if seen is None:
            raise BucketStillFilling
        MultipartUpload.objects.filter(bucket=bucket).delete()
        incarnations = bucket_state.mark_deleted(bucket, stamp=stamp, seen=seen)
        payload = {"context": seen.to_json(), "incarnations": incarnations}
        event = _bucket_event(EventKind.DELETE_BUCKET, bucket, stamp, payload)
        event_log.append(event, shard=shard, position=position)
        return event

    event = commit.run(change)
    audit_trail.record_change("bucket", bucket.name, {"owner": bucket.owner}, None)
    write_modes.replicate_and_wait(event, shard=shard, mode=mode)


def get_bucket_setting(bucket: Bucket, name: str) -> str | None:
    """Return the text of a setting as it was put, None if there is none."""
    generations = bucket_state.undeleted_generations(bucket)
    value = registers.settings_of(*generations).read(name)
    return None if value is None or name in _stale_access_settings(generations) else value["text"]


def get_bucket_settings(bucket: Bucket) -> dict[str, str]:
    generations = bucket_state.undeleted_generations(bucket)
    values = registers.settings_of(*generations).read_all()
    ended = _stale_access_settings(generations)
    return {name: value["text"] for name, value in values.items() if name not in ended}


def get_settings_of_buckets(buckets: Sequence[Bucket]) -> dict[int, dict[str, str]]:
    """Return `get_bucket_settings` for a few hundred buckets by their ids, with few queries."""
    merged = set(Bucket.objects.filter(alias_of__in=buckets).values_list("alias_of", flat=True))
    texts: dict[str, dict[str, str]] = defaultdict(dict)
    for one in registers.settings_of(*buckets).current(is_deleted=False):
        if value := one.value:
            texts[one.part][one.name] = value["text"]
    return {
        bucket.pk: (
            get_bucket_settings(bucket)
            if bucket.pk in merged or bucket.delete_hlc is not None
            else texts[str(bucket.incarnation)]
        )
        for bucket in buckets
    }


def _stale_access_settings(generations: Sequence[Bucket]) -> set[str]:
    """Return the settings of a copy that gave access to a bucket which was deleted since.

    A deletion stays in its region. So the copy of a bucket that was created again has several
    generations, and a copy that was deleted here returns with the next object. The policy of the
    deleted bucket must not open the objects that arrive later.
    """
    homes = {generation.region for generation in generations}
    deleted_here_hlc = generations[0].delete_hlc or 0
    is_copy = len(homes) == 1 and settings.RS3GW_REGION not in homes
    if not is_copy or (len(generations) == 1 and not deleted_here_hlc):
        return set()
    created_hlc = max(generation.create_hlc for generation in generations)
    found = registers.settings_of(*generations).current(name__in=_ACCESS)
    newest = {row.name: row for row in found}
    remote = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    return {
        name
        for name, row in newest.items()
        if row.hlc < (created_hlc if row.actor in remote else deleted_here_hlc)
    }


def put_bucket_setting(*, bucket: Bucket, name: str, value: str, author: str = "") -> None:
    """Set one of the `SETTINGS`, or raise `ControlError`; the text is kept byte for byte."""
    _change_setting(bucket, name, {"text": value}, author)


def delete_bucket_setting(*, bucket: Bucket, name: str, author: str = "") -> None:
    """Remove one of the `SETTINGS`, if it is set. Other names raise `ControlError`."""
    _change_setting(bucket, name, None, author)


def save_consistency(*, bucket: Bucket, wanted: Consistency, author: str = "") -> None:
    """Set the write mode and the read mode of a bucket; the former write mode confirms it."""
    _change_setting(bucket, bucket_consistency.SETTING, {"text": wanted.to_text()}, author)


def save_quota(*, bucket: Bucket, quota: Quota, author: str = "") -> None:
    """Set how much a bucket may hold, on every node of the region."""
    text = quota.to_text()
    _change_setting(bucket, "quota", {"text": text} if text else None, author)


def _change_setting(
    bucket: Bucket, name: str, value: registers.SettingValue | None, author: str
) -> None:
    if name not in SETTINGS:
        raise ControlError(f"A bucket has no setting {name!r}.")
    region_hooks.check_setting(bucket, name, value["text"] if value else "")
    if SETTINGS[name].scope is Scope.NODE:
        write_local_register(registers.settings_of(bucket), name, value, author=author)
        return
    mode = bucket_consistency.write_mode(bucket)
    earlier_hlc = None
    # A wrong lifecycle rule of a restored region must be removable before its confirmation.
    if not cluster_selectors.snapshot().is_apart:
        write_modes.preflight(mode)
        if mode != ReplicationMode.ASYNCHRONOUS:
            earlier_hlc = quorum_reads.newest_setting_hlc(bucket, name)
    shard = clock_shards.shard_of(bucket.name, "")
    put_kind, delete_kind = SETTING_KINDS.get(name, OTHER_KINDS)

    def change() -> ReplicationEvent:
        rows.observe_clock(shard, earlier_hlc or 0)
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        register_store.write(setting_scope(bucket), name, value, stamp=stamp, author=author)
        kind = delete_kind if value is None else put_kind
        payload: dict[str, object] = {"author": author}
        if value is not None:
            payload[TEXT_FIELDS.get(name, "text")] = value["text"]
        if name not in SETTING_KINDS:
            payload["name"] = name
        event = _bucket_event(kind, bucket, stamp, payload)
        event_log.append(event, shard=shard, position=position)
        return event

    event = commit.run(change)
    write_modes.replicate_and_wait(
        event,
        shard=shard,
        mode=mode,
        is_in_order=lambda _: earlier_hlc is not None,
    )
    if name in (notification_hooks.SETTING, bucket_consistency.SETTING):
        # These must apply to the next request at any node, also in a bucket with local reads.
        write_modes.wait_for_members(event)


def _bucket_event(
    kind: EventKind, bucket: Bucket, stamp: Stamp, payload: Mapping[str, object]
) -> ReplicationEvent:
    event = local_event(kind, stamp, payload)
    return replace(event, bucket=bucket.name, bucket_incarnation=str(bucket.incarnation))


def get_backpressure(bucket: Bucket) -> dict[str, object]:
    """Return the backpressure settings of a bucket; empty if it follows the cluster's."""
    return dict(json.loads(get_bucket_setting(bucket, BACKPRESSURE) or "{}"))


def put_backpressure(bucket: Bucket, value: object, *, author: str) -> dict[str, object]:
    """Set the backpressure of a bucket; return what is stored.

    Raises:
        ControlError: The value is invalid.
    """
    if not isinstance(value, Mapping):
        raise ControlError("Backpressure must be an object with fields such as policy.")
    try:
        limits_from_json(value, member_backlog.default_limits())
    except ValueError as error:
        raise ControlError(f"The backpressure setting is invalid: {error}.") from None
    _change_setting(bucket, BACKPRESSURE, {"text": json.dumps(dict(value))}, author)
    return get_backpressure(bucket)
