"""Tells the members that a multipart upload has ended, and deletes its rows when that is safe.

The end of an upload may reach a member before its object does. Until then, only the rows of the
parts keep their bodies there.
"""

import contextlib
from collections.abc import Sequence
from http import HTTPStatus

from django.db.models import Q, QuerySet

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.rpc import call_many
from replication.log.bucket_state import SHARD_MASK
from replication.log.member_endpoints import END_UPLOAD, UploadOutcomeReport
from replication.log.status.selectors import applied_ranges
from replication.log.visibility import latest_changes
from rs3gw.storage import commit, multipart_parts, short_transactions
from rs3gw.storage.errors import NoSuchUpload
from rs3gw.storage.models import BucketState, MultipartUpload, UploadOutcome

# Key of an upload's result: the dot of the change that has taken over its parts.
OBJECT_DOT = "dot"


def answering(nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
    """Return those of some members that a client's request may wait for."""
    routable = {node.node_id for node in cluster_selectors.routable()}
    routable -= latest_changes.silent_member_ids()
    return [node for node in nodes if node.node_id in routable]


def announce(upload_id: str) -> None:
    """Notify the members that an upload has ended; `replicate_completed_uploads` retries."""
    ended = multipart_parts.find_ended_upload(upload_id)
    if ended is None:
        return
    nodes = [node for node in cluster_selectors.registered_peers() if node.node_id in ended.untold]
    report = UploadOutcomeReport(outcome=ended.outcome, result=ended.result)
    replies = call_many(answering(nodes), END_UPLOAD.at(upload_id), report)
    reached = {*replies.answers, *replies.refused_with(HTTPStatus.NOT_FOUND)}
    unreached = [node.node_id for node in nodes if node.node_id not in reached]
    if not ended.is_confirmed or unreached != ended.untold:
        multipart_parts.mark_outcome_confirmed(upload_id, untold=unreached)


def record(upload_id: str, report: UploadOutcomeReport) -> None:
    """Record that an upload has ended on another node, unless that still waits for its quorum."""
    if not report.get("is_confirmed", True):
        return
    outcome, result = UploadOutcome(report["outcome"]), report["result"]
    dot = result.get(OBJECT_DOT, ())
    awaited = dot if dot and not _has_arrived(*dot) else ()
    # If it ended differently here at the same time, each node keeps its own outcome.
    with contextlib.suppress(NoSuchUpload):
        commit.run(lambda: multipart_parts.end_upload(upload_id, outcome, result, awaited=awaited))


def absent_member_ids() -> list[str]:
    return [node.node_id for node in cluster_selectors.absent_peers()]


def _has_arrived(actor: int, seq: int) -> bool:
    applied = applied_ranges().get(actor)
    return applied is not None and applied.contains(seq)


def leftovers() -> QuerySet[MultipartUpload]:
    """Return the uploads that have ended, but still have rows."""
    has_ended = Q(ended_with__isnull=False) | Q(bucket__state=BucketState.DELETED)
    return MultipartUpload.objects.filter(has_ended)


def delete_leftovers() -> None:
    """Delete the rows of ended uploads whose objects have arrived, or never will."""
    for upload in leftovers().only("upload_id", "ended_with"):
        if not _awaits_object(upload):
            short_transactions.delete_in_batches(upload.parts.all())
            commit.run(MultipartUpload.objects.filter(pk=upload.pk).delete)


def _awaits_object(upload: MultipartUpload) -> bool:
    if not upload.ended_with or _has_arrived(*upload.ended_with):
        return False
    writers = {node.actor for node in cluster_selectors.members()}
    # If its writer is gone, another member may pass it on; the outcome expires after a day.
    is_recent = multipart_parts.find_ended_upload(upload.upload_id) is not None
    return is_recent or upload.ended_with[0] & ~SHARD_MASK in writers
