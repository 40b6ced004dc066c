"""Sends batches of events to another rs3gw region, rewritten as the replication rules require.

An event is the record of one change in this node's log. A parcel (`OutgoingEvent`) is such an event
together with the rule that selects it. A rule may rename the bucket or transform the object, so one
parcel can become several events, or none. The results of the other region are then mapped back to
the original events. A bucket's incarnation is the UUID that tells apart buckets of the same name.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache

from django.conf import settings

from cluster import transport as cluster_transport
from replication.core.events import BEFORE_DELETE, EventKind, ReplicationEvent
from replication.core.failure_causes import Cause, reason_text
from replication.core.rules import Rule
from replication.log import bucket_state, entry_conversion
from replication.log.bucket_state import SHARD_MASK
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.batch_results import DELIVERED_CODES
from replication.log.senders import OutgoingEvent
from replication.log.sending import event_transport
from replication.log.sending.event_transport import PeerSender, send_bodies_and_batch
from replication.log.status import member_progress, rule_index
from replication.log.status.owed_changes import copying_rule
from replication.regions.agreed import mirror_terms, seen_positions
from replication.regions.agreed.secrets_between_regions import seal_for_region
from replication.regions.refusals import refused_buckets
from replication.regions.sending import unsent_bodies, working_addresses
from replication.regions.transforms import body_transforms, copy_policies
from replication.regions.transforms.core import event_rewriting
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.common import database
from rs3gw.common.errors import SealError
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import rows
from rs3gw.storage.errors import BodyMissing

_VERSION = "SELECT id FROM storage_objectversion WHERE actor = %s AND seq = %s"
_DATA_NOT_SENT = "it refuses the bucket, so this large object was not sent"
# The result code and the reason for an event that the other region's answer does not mention.
_UNANSWERED = ("retry", reason_text(Cause.NO_ANSWER))
# The events to send for one parcel; or, if none is sent, the parcel's result code and reason.
Outgoing = list[ReplicationEvent] | tuple[str, str]
# The descriptions of buckets that travel with a batch, by incarnation.
Records = Mapping[str, Mapping[str, object]]
logger = logging.getLogger(__name__)


class RegionSender(PeerSender):
    """Sends batches to one node of another region."""

    def __init__(
        self, client: cluster_transport.PeerClient, destination: event_transport.Destination
    ) -> None:
        super().__init__(client)
        self._region, self._secret = destination.name, destination.secret
        self._other_incarnations = cache(bucket_state.other_incarnations)
        self._is_deleted = cache(bucket_state.is_deleted)

    def prepare(
        self, parcels: Sequence[OutgoingEvent], attached: Collection[str] = ()
    ) -> Callable[[], tuple[int, list[ItemResult]]]:
        """Rewrite and encode a batch, and return the function that sends it.

        That function returns the number of bytes sent, and one result for each parcel.

        Args:
            attached: The hashes of the bodies (objects' bytes) to send inside the batch.
        """
        originals = [parcel.entry.event for parcel in parcels]
        buckets = self.cached_bucket_records(originals)
        former = {
            one: seen for one in buckets if (seen := bucket_state.earlier_delete_context(one))
        }
        outgoing = [self._outgoing(parcel, former) for parcel in parcels]
        events = [event for some in outgoing if isinstance(some, list) for event in some]
        if not events:
            return lambda: (0, _results_per_source_event(originals, outgoing, []))
        coding = encoding_for([parcel.rule for parcel in parcels], self._secret)
        # `settled` lets the region close its gaps: much of this log is not meant for it.
        batch = event_transport.pack_batch(
            events,
            coding=coding,
            # Always encrypted, because proxies write the queries of requests to their logs.
            carried_coding=StreamEncoding(coding.level if coding else 0, self._secret),
            attached=attached,
            settled=member_progress.local_trimmed_frontiers(),
            records=self._renamed_buckets(buckets, parcels),
        )

        # With the originals, because a transformed body is only as new as its source.
        are_new = unsent_bodies.begin_sending(self._region, [*originals, *events], attached)

        def deliver() -> tuple[int, list[ItemResult]]:
            with working_addresses.recording_outcome(self.client.address):
                sent_bytes, answers = send_bodies_and_batch(
                    self.client, batch, coding, are_new=are_new
                )
            if answers and answers[-1].position:
                seen_positions.record(self._region, *answers[-1].position)
            return sent_bytes, _results_per_source_event(originals, outgoing, answers)

        return deliver

    def _renamed_buckets(self, buckets: Records, parcels: Sequence[OutgoingEvent]) -> Records:
        """Return the buckets' records under their names and incarnations at the destination."""
        rules = {parcel.entry.event.bucket_incarnation: parcel.rule for parcel in parcels}
        records = {}
        for incarnation, record in buckets.items():
            if rule := rules[incarnation]:
                passage = event_rewriting.bucket_mapping(rule, settings.RS3GW_REGION)
                # This lets the receiver distinguish a recreated bucket from an unrelated one.
                same_as = list(map(passage.incarnation, self._other_incarnations(incarnation)))
                there: dict[str, object] = {"name": passage.other_bucket, "same_as": same_as}
                there |= {"is_mirrored": True} if rule.is_mirror else {}
                if rule.is_mirror and self._is_deleted(incarnation):
                    there["is_deleted"] = True
                if not rule.is_mirror and rule.target_bucket == rule.bucket:
                    origins = mirror_terms.origins_with_bucket(incarnation)
                    there |= {"mirrored_with": origins} if origins else {}
                records[passage.incarnation(incarnation)] = {**record, **there}
            else:
                records[incarnation] = dict(record)
        return records

    def _outgoing(self, parcel: OutgoingEvent, former: Mapping[str, VectorClock]) -> Outgoing:
        """Return the events to send for a parcel, or the result that it gets without being sent.

        Args:
            former: For each bucket, the changes that were deleted with earlier buckets of its name.
        """
        rule, original = parcel.rule, parcel.entry.event
        event = (
            body_transforms.copy_removal_event(original, rule)
            if rule and parcel.is_leaving
            else original
        )
        if event is not None and rule:
            event = copy_policies.rewrite_for_copy(event, rule)
        if event is None or (rule and _is_outdated_write(parcel, rule)):
            return "superseded", ""
        is_large = event.body_size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES
        if is_large and rule and refused_buckets.refusal_for_rule(rule):
            return "parked", reason_text(Cause.NOT_ALLOWED, _DATA_NOT_SENT)
        tagged = body_transforms.object_for_tag_change(event, rule) if rule else None
        try:
            if rule is None:
                return [seal_for_region(event, self._secret)]
            return [
                seal_for_region(
                    body_transforms.transform_event(_merge_former_bucket_clocks(former, one), rule),
                    self._secret,
                )
                for one in filter(None, (tagged, event))
            ]
        except SealError as error:
            return "retry", reason_text(Cause.SEALED, error.message)
        except BodyMissing as error:
            return "retry", reason_text(Cause.BODY_MISSING, error.message)
        except Exception as error:
            # A transform may be third-party code. Its failure must not stop other objects.
            logger.exception("event %s.%s cannot be sent", event.actor, event.seq)
            return "parked", reason_text(Cause.CANNOT_SEND, f"{type(error).__name__}: {error}")


def _is_outdated_write(parcel: OutgoingEvent, rule: Rule) -> bool:
    """Return whether to skip a write that the log sends again after a rule was added or edited.

    It is skipped if its object has been deleted since, or no longer has matching tags.
    The destination would keep it, because it gets neither earlier deletes nor earlier removals.
    """
    event = parcel.entry.event
    is_logged_write = event.kind == EventKind.PUT_OBJECT and parcel.entry.row_id
    if not is_logged_write or event.created_at_ms >= rule.places_since_ms:
        return False
    row_id = _row_id(event)
    if not row_id or parcel.is_leaving or not rule.filter.depends_on_tags():
        return not row_id
    [stored] = rows.read_entries([row_id])
    present = replace(event, payload={**event.payload, "tags": dict(stored.headers.tags)})
    return copying_rule(rule_index.rules_beside(rule), present) is None


def _row_id(event: ReplicationEvent) -> int:
    """Return the row of the version that an event wrote; 0 if it has left this node's index."""
    row = database.fetch_one(_VERSION, (event.actor, event.seq))
    return row[0] if row else 0


def _results_per_source_event(
    originals: Sequence[ReplicationEvent],
    outgoing: Sequence[Outgoing],
    answers: Sequence[ItemResult],
) -> list[ItemResult]:
    """Return each original's result: the first failure among its events, or the last result."""
    by_dot = {(answer.actor, answer.seq): answer for answer in answers}
    results = []
    for original, sent in zip(originals, outgoing, strict=True):
        code, reason = sent if isinstance(sent, tuple) else _UNANSWERED
        answer: ItemResult | None = None
        for event in sent if isinstance(sent, list) else ():
            answer = by_dot.get((event.actor, event.seq))
            code, reason = (answer.code, answer.reason) if answer else _UNANSWERED
            if code == "need_body" and not (_row_id(event) or BEFORE_DELETE in event.payload):
                # The version was deleted or replaced here before its bytes were sent.
                code, reason = "superseded", ""
            if code not in DELIVERED_CODES:
                break
        actor, seq, ahead_ms = original.actor, original.seq, answer.ahead_ms if answer else None
        results.append(
            ItemResult(actor=actor, seq=seq, code=code, reason=reason, ahead_ms=ahead_ms)
        )
    return results


def _merge_former_bucket_clocks(
    former: Mapping[str, VectorClock], event: ReplicationEvent
) -> ReplicationEvent:
    """Return an event whose causal context includes the writes of earlier buckets of its name.

    The destination still has the copies of those writes, and the new write would otherwise conflict
    with them.
    """
    seen = former.get(event.bucket_incarnation)
    if seen is None or event.kind not in entry_conversion.OBJECT_KINDS:
        return event
    shard = event.actor & SHARD_MASK
    same = {actor: seq for actor, seq in seen.items() if actor & SHARD_MASK == shard}
    return replace(event, context=event.context.merge(same))


def encoding_for(rules: Iterable[Rule | None], secret: str) -> StreamEncoding | None:
    """Return how to send what these rules select; None for neither compression nor encryption.

    A batch of several rules is encrypted if one of them asks for it.
    """
    level, is_encrypted = 0, False
    for rule in filter(None, rules):
        level = max(level, rule.compression_level if rule.compression else 0)
        is_encrypted |= rule.encryption
    return StreamEncoding(level, secret if is_encrypted else "") if level or is_encrypted else None
