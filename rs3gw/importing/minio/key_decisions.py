"""Lets an admin decide about imported access keys and public buckets that MinIO may have blocked.

When a node takes over the drives of a stopped MinIO, it imports MinIO's access keys and bucket
policies. But MinIO may have refused some of them by means that rs3gw does not have, such as an
authorization plugin. In rs3gw they would then allow more than they did in MinIO.

So each doubtful key or public bucket has a `Record` with the reason, in `key_records`. `current`
combines these records with the present state of the keys and buckets into a list, the *review*. Two
kinds of items in it wait for a decision:

- `HELD`: disabled, but perhaps need not be. A takeover imports doubtful keys disabled, which their
  records note as `has_arrived_off`.
- `TO_REVIEW`: in force, but perhaps should not be. Release 0.5.0 imported doubtful keys enabled.
  A key also stays enabled if it exists already when a repeated import finds it doubtful.

The REST API and the web interface offer three decisions: `turn_off`, `turn_on` and `keep`. Each
applies to all items in the states concerned, records its `author` as the person who has decided,
and returns the new review.
"""

from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum

from replication.log import registers
from replication.log.writes import bucket_writes
from rs3gw.importing.minio import key_records
from rs3gw.importing.minio.key_records import AUTHOR, WHOLE_REVIEW, Record, Subject
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.models import AccessKey
from rs3gw.storage import selectors


class State(StrEnum):
    """The state of a key or a public bucket in the review. `ON` and `OFF` need no decision."""

    # The key or the bucket's public policy is in force, although MinIO may have refused such
    # requests. Nobody has decided about the item yet.
    TO_REVIEW = "to_review"
    # The key was imported disabled, although MinIO may have admitted it. Nobody has decided about
    # the key yet.
    HELD = "held"
    ON = "on"
    OFF = "off"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewedItem:
    """A key, or a bucket whose policy admits anonymous requests.

    Attributes:
        reason: Why MinIO may have restricted the key or the bucket.
        is_certain: Whether MinIO is known to have refused the key.
        decided_by: The person who has decided about the item; "" if nobody has yet.
        removed_policy: The policy that the bucket had before `turn_off` made it private.
    """

    kind: Subject
    name: str
    state: State
    reason: str
    is_certain: bool = False
    decided_by: str = ""
    owner: str = ""
    last_used_at: datetime | None = None
    removed_policy: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyReview:
    """The keys and the public buckets that MinIO has restricted, or may have.

    Attributes:
        to_review: The number of items in the state `TO_REVIEW`.
        held: The number of items in the state `HELD`.
        unknown: Why the review is incomplete; "" if it is complete.
        unknown_accepted_by: The person who has accepted the incomplete review, or "".
    """

    items: list[ReviewedItem]
    to_review: int
    held: int
    unknown: str
    unknown_accepted_by: str

    @property
    def is_unknown(self) -> bool:
        """Whether the review is incomplete, and nobody has accepted that."""
        return bool(self.unknown) and not self.unknown_accepted_by


def current() -> KeyReview:
    """Return the recorded keys and buckets that still exist, each with its present state."""
    records = key_records.read_all()
    # Records are stored by (subject, name), where the subject says "key" or "bucket". One special
    # record says why the review may be incomplete, for example if MinIO's settings were unreadable.
    overall_record = records.pop(WHOLE_REVIEW, Record())
    keys = {key.access_key_id: key for key in AccessKey.objects.all()} if records else {}
    items = []
    for (subject, name), record in records.items():
        if subject is Subject.BUCKET:
            item = _bucket_item(name, record)
        else:
            item = _key_item(keys[name], record) if name in keys else None
        if item is not None:
            items.append(item)
    return KeyReview(
        items=items,
        to_review=sum(item.state is State.TO_REVIEW for item in items),
        held=sum(item.state is State.HELD for item in items),
        unknown=overall_record.reason,
        unknown_accepted_by=overall_record.decided_by,
    )


def _key_item(key: AccessKey, record: Record) -> ReviewedItem:
    """Return a key's entry in the review, with the state that follows from key and record."""
    is_decided = bool(record.decided_by)
    might_have_been_admitted = not record.is_certain
    if key.is_enabled:
        # An enabled key needs a review unless a person has decided about it. Enabling a key that
        # was imported disabled counts as such a decision.
        state = State.ON if is_decided or record.has_arrived_off else State.TO_REVIEW
    elif record.has_arrived_off and might_have_been_admitted and not is_decided:
        # The key is disabled on a mere suspicion, unless a person has changed it since.
        state = State.OFF if _was_changed_by_person(key) else State.HELD
    else:
        # A person has disabled the key or left it disabled, or MinIO certainly refused it.
        state = State.OFF
    return ReviewedItem(
        kind=Subject.KEY,
        name=key.access_key_id,
        state=state,
        reason=record.reason,
        is_certain=record.is_certain,
        decided_by=record.decided_by,
        owner=key.owner,
        last_used_at=key.last_used_at,
    )


def _was_changed_by_person(key: AccessKey) -> bool:
    """Return whether the last change to a key was made by someone other than the takeover.

    A key that a person has turned on and then off again is revoked, and must not count as held.
    """
    last_write = access_keys.KEYS.last_write(key.access_key_id)
    # `AUTHOR` is the name under which the takeover makes its own writes.
    return last_write is not None and last_write.author != AUTHOR


def _bucket_item(name: str, record: Record) -> ReviewedItem | None:
    """Return a bucket's entry in the review, or None if the bucket no longer exists."""
    if (bucket := selectors.find_bucket(name)) is None:
        return None
    # The last write of a replicated setting tells who made the change, and whether it was a delete.
    policy_write = registers.settings_of(bucket).last_write("policy")
    if policy_write is None or policy_write.is_deleted:
        state = State.OFF
    elif policy_write.author == AUTHOR and not record.decided_by:
        # The policy is still the one that the takeover has imported.
        state = State.TO_REVIEW
    else:
        # A person has replaced the policy, or has decided to keep it.
        state = State.ON
    return ReviewedItem(
        kind=Subject.BUCKET,
        name=name,
        state=state,
        reason=record.reason,
        decided_by=record.decided_by,
        removed_policy=record.removed_policy,
    )


def turn_off(*, author: str) -> KeyReview:
    """Turn off the keys in the state `TO_REVIEW`, and make the buckets in that state private.

    A bucket becomes private by losing its policy. The bucket's record keeps a copy of the policy.
    """
    records = key_records.read_all()
    for item in _items_in(State.TO_REVIEW):
        record_id = (item.kind, item.name)
        if item.kind is Subject.BUCKET:
            bucket = selectors.get_bucket(item.name)
            policy = bucket_settings.for_bucket(bucket).texts["policy"]
            records[record_id] = replace(records[record_id], removed_policy=policy)
            # The only copy of the policy is saved before the policy is removed.
            key_records.save({record_id: records[record_id]}, author=author)
            bucket_writes.delete_bucket_setting(bucket=bucket, name="policy", author=author)
        elif key := access_keys.find_key(item.name):
            access_keys.disable_access_key(key, author=author)
        key_records.save({record_id: _marked_as_decided(records[record_id], author)}, author=author)
    return current()


def turn_on(*, author: str) -> KeyReview:
    """Turn on the keys in the state `HELD`. Keys that MinIO is known to have refused stay off."""
    records = key_records.read_all()
    for item in _items_in(State.HELD):
        record_id = (item.kind, item.name)
        if key := access_keys.find_key(item.name):
            access_keys.enable_access_key(key, author=author)
        key_records.save({record_id: _marked_as_decided(records[record_id], author)}, author=author)
    return current()


def keep(*, author: str) -> KeyReview:
    """Record that all undecided keys and buckets stay as they are, and so need no review.

    If the review is incomplete (`KeyReview.unknown`), this also records that the author accepts the
    risk that further keys or buckets are affected.
    """
    records = key_records.read_all()
    record_ids = [(item.kind, item.name) for item in _items_in(State.TO_REVIEW, State.HELD)]
    why_incomplete = records.get(WHOLE_REVIEW, Record()).reason
    if why_incomplete:
        record_ids.append(WHOLE_REVIEW)
    key_records.save(
        {record_id: _marked_as_decided(records[record_id], author) for record_id in record_ids},
        author=author,
    )
    return current()


def _items_in(*states: State) -> list[ReviewedItem]:
    """Return the items of the current review that are in one of `states`."""
    return [item for item in current().items if item.state in states]


def _marked_as_decided(record: Record, author: str) -> Record:
    """Return a copy of a record that names `author` as the person who has decided.

    An empty `author` is replaced, because an empty `decided_by` would mean "undecided".
    """
    return replace(record, decided_by=author or "a command on the node")
