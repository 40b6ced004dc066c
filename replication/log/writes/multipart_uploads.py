"""Multipart uploads whose requests arrive on different nodes.

The row of an upload is on the node where it began, and parts stay where they arrived. Nothing is
replicated until the upload is complete: the node that completes it asks the others for their parts.
Of two parts with one number, the later one counts.
"""

import contextlib
import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Any, cast

from django.db.models import Min, Sum

from cluster import selectors as cluster_selectors
from cluster.conf import cluster_config
from cluster.core.node import NodeInfo
from cluster.rpc import call_many
from replication.bodies import body_reads
from replication.core.events import ReplicationEvent
from replication.log.errors import ControlError, UploadSettling, WriteIndeterminate, WriteRefused
from replication.log.member_endpoints import (
    END_UPLOAD,
    LIST_UPLOADS,
    READ_UPLOAD,
    PartsQuery,
    UploadDescription,
    UploadOutcomeReport,
    UploadPage,
    UploadQuery,
)
from replication.log.visibility import latest_changes
from replication.log.writes import bucket_consistency
from replication.log.writes.object_writes import Condition, commit_upload
from replication.log.writes.write_modes import ReplicationEngine
from rs3gw.common import clock, identity, ids
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.storage import commit, multipart_parts, selectors
from rs3gw.storage.core.encrypted_bodies import encrypted_size
from rs3gw.storage.core.objects import Entry, ObjectHeaders, PartInfo
from rs3gw.storage.errors import InvalidPart, NodesUnreachable, NoSuchUpload
from rs3gw.storage.models import Bucket, EndedUpload, MultipartUpload, UploadOutcome, UploadPart
from rs3gw.storage.multipart_parts import PART_NUMBER_MAX

ENDED_RETENTION = timedelta(days=1)
STALE_AFTER = timedelta(hours=1)
MINUTES_PER_HOUR = 60
Json = dict[str, Any]
# Until then, the client's request may still wait for other nodes itself.
CONFIRM_AFTER = timedelta(minutes=1)
_NO_PARTS = PartsQuery(limit=0)
PAGE_ROWS = 200


@dataclass(frozen=True, slots=True)
class MergedUpload:
    """An upload, merged from the descriptions of all members.

    Attributes:
        parts: The valid part of each number.
        uploaded_at: When it arrived, by number.
        is_whole: Whether every member answered.
        ended: How the upload ended, if a member knows that it did.
    """

    parts: Mapping[int, PartInfo] = field(default_factory=dict)
    uploaded_at: Mapping[int, datetime] = field(default_factory=dict)
    is_whole: bool = True
    ended: UploadOutcomeReport | None = None


def describe_upload(
    upload_id: str, *, after: int = 0, limit: int | None = None
) -> UploadDescription | None:
    """Return this node's description of an upload, None if it is unknown here."""
    upload = MultipartUpload.objects.filter(upload_id=upload_id).select_related("bucket").first()
    parts = list(upload.parts.filter(number__gt=after)[:limit]) if upload else []
    # Read last: an upload that ends meanwhile must not seem to be open without its parts.
    ended = multipart_parts.find_ended_upload(upload_id)
    if ended is not None:
        state: UploadOutcomeReport = {
            "outcome": ended.outcome,
            "result": ended.result,
            "is_confirmed": ended.is_confirmed,
        }
        return {"ended": state}
    if upload is None:
        return None
    return {
        "upload": _upload_record(upload),
        "parts": [_part_record(p) for p in parts],
    }


def _upload_record(upload: MultipartUpload) -> Json:
    return {
        "upload_id": upload.upload_id,
        "incarnation": str(upload.bucket.incarnation),
        "key": upload.key,
        "owner": upload.owner,
        "initiated_at": upload.initiated_at.isoformat(),
        "headers": upload.headers,
        "metadata": upload.metadata,
        "tags": upload.tags,
        "checksum_algorithm": upload.checksum_algorithm,
        "checksum_type": upload.checksum_type,
    }


def _part_record(part: UploadPart) -> list[Any]:
    info = PartInfo(
        number=part.number,
        size_bytes=part.size_bytes,
        etag=part.etag,
        sha256=part.sha256,
        checksums=part.checksums,
    )
    return [info.to_json(), part.uploaded_at.isoformat()]


def describe_uploads(
    bucket: Bucket, prefix: str, key_marker: str, id_marker: str, limit: int, *, has_sizes: bool
) -> UploadPage:
    """Return a page of this node's uploads of a bucket."""
    page = selectors.list_uploads(
        bucket, prefix=prefix, key_marker=key_marker, id_marker=id_marker, limit=limit
    )
    records = [dict(_upload_record(upload)) for upload in page]
    if has_sizes:
        parts = UploadPart.objects.filter(upload__in=page).order_by()
        sizes = dict(parts.values_list("upload__upload_id").annotate(Sum("size_bytes")))
        for record in records:
            record["size_bytes"] = int(sizes.get(record["upload_id"], 0))
    return {"uploads": records}


def _other_members() -> list[NodeInfo]:
    own_id = identity.load().node_id
    return [node for node in cluster_selectors.registered_members() if node.node_id != own_id]


def _filter_routable(nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
    routable = {node.node_id for node in cluster_selectors.routable()}
    routable -= latest_changes.silent_member_ids()
    return [node for node in nodes if node.node_id in routable]


def _fetch_descriptions(
    nodes: Sequence[NodeInfo], upload_id: str, parts: PartsQuery = _NO_PARTS
) -> list[UploadDescription | None]:
    """Return each node's description: {} if it knows nothing, None if it did not answer."""
    replies = call_many(_filter_routable(nodes), READ_UPLOAD.at(upload_id), parts)
    unknown = replies.refused_with(HTTPStatus.NOT_FOUND)
    return [{} if node.node_id in unknown else replies.answers.get(node.node_id) for node in nodes]


def find_upload(bucket: Bucket, key: str, upload_id: str) -> MultipartUpload:
    """Return an upload that is under way, copying its row from another node if needed.

    Raises:
        NoSuchUpload: Nobody knows it, it has ended, or it has another key.
        NodesMissing: The node where it began does not answer, and no other node knows it.
    """
    upload = MultipartUpload.objects.filter(upload_id=upload_id).select_related("bucket").first()
    if upload is None:
        upload = _fetch_upload_row(upload_id)
    if upload.bucket_id != bucket.pk or upload.key != key:
        raise NoSuchUpload
    return upload


def _fetch_upload_row(upload_id: str) -> MultipartUpload:
    if multipart_parts.find_ended_upload(upload_id) is not None:
        raise NoSuchUpload
    home = ids.node_of_upload(upload_id)
    others = _other_members()
    if not home or not others:
        raise NoSuchUpload
    is_home_down = False
    # Ask the node where it began first, and the others if that one does not answer.
    for nodes in ([n for n in others if n.node_id == home], others):
        for node, answer in zip(nodes, _fetch_descriptions(nodes, upload_id), strict=True):
            if answer and "ended" in answer:
                raise NoSuchUpload
            if answer and "upload" in answer:
                return _save_row(answer["upload"])
            is_home_down |= answer is None and node.node_id == home
    if is_home_down:
        raise NodesUnreachable(
            f"The upload was started on the node {home}, which does not answer now. Retry when "
            "that node is back."
        )
    raise NoSuchUpload


def _save_row(record: Json) -> MultipartUpload:
    bucket = selectors.find_incarnation(str(record["incarnation"]))
    if bucket is None:
        raise NoSuchUpload
    headers = ObjectHeaders.from_json(record["headers"], record["metadata"], record["tags"])
    return multipart_parts.adopt_upload(
        bucket=bucket,
        new=multipart_parts.NewUpload(
            key=record["key"],
            headers=headers,
            owner=record["owner"],
            conditions=multipart_parts.stored_conditions(record["headers"]),
            checksum_algorithm=record["checksum_algorithm"],
            checksum_type=record["checksum_type"],
        ),
        upload_id=record["upload_id"],
        initiated_at=datetime.fromisoformat(record["initiated_at"]),
    )


def gather_parts(upload_id: str, *, after: int = 0, limit: int = PART_NUMBER_MAX) -> MergedUpload:
    """Return an upload, merged from all members that respond.

    It has at least the first `limit` parts after a number, and may have others.
    """
    answers = _fetch_descriptions(_other_members(), upload_id, PartsQuery(after=after, limit=limit))
    own = describe_upload(upload_id, after=after, limit=limit)
    descriptions = [answer for answer in (own, *answers) if answer]
    parts: dict[int, PartInfo] = {}
    arrived: dict[int, datetime] = {}
    for answer in descriptions:
        for record, text in answer.get("parts", []):
            info, uploaded_at = PartInfo.from_json(record), datetime.fromisoformat(text)
            if info.number not in arrived or uploaded_at > arrived[info.number]:
                parts[info.number], arrived[info.number] = info, uploaded_at
    ended = next((answer["ended"] for answer in descriptions if "ended" in answer), None)
    return MergedUpload(parts, arrived, None not in answers, ended)


def gather_uploads(
    bucket: Bucket, *, prefix: str, key_marker: str, id_marker: str, limit: int
) -> list[MultipartUpload]:
    """Return the uploads of a bucket on all members, by key and id; one more than `limit`."""
    page: Json = {
        "prefix": prefix,
        "key_marker": key_marker,
        "id_marker": id_marker,
        "limit": limit,
    }
    query = cast("UploadQuery", {"incarnation": str(bucket.incarnation), **page})
    by_id = {upload.upload_id: upload for upload in selectors.list_uploads(bucket, **page)}
    for answer in call_many(
        _filter_routable(_other_members()), LIST_UPLOADS, query
    ).answers.values():
        for record in answer.get("uploads", []):
            if record["upload_id"] not in by_id and not multipart_parts.find_ended_upload(
                record["upload_id"]
            ):
                by_id[record["upload_id"]] = _unsaved_row(bucket, record)
    ordered = sorted(by_id.values(), key=lambda upload: (upload.key, upload.upload_id))
    return ordered[: limit + 1]


@dataclass(slots=True)
class OpenUpload:
    """An unfinished upload, with the size of its parts on all members."""

    key: str
    upload_id: str
    initiated_at: datetime
    size_bytes: int = 0


def gather_sizes(bucket: Bucket, prefix: str, *, limit: int) -> tuple[list[OpenUpload], bool]:
    """Return about `limit` uploads of each member, and whether no upload or size is missing."""
    others = _other_members()
    query = UploadQuery(incarnation=str(bucket.incarnation), prefix=prefix, limit=limit, sizes=1)
    answers = call_many(_filter_routable(others), LIST_UPLOADS, query).answers.values()
    is_complete = len(answers) == len(others)
    by_id: dict[str, OpenUpload] = {}
    for answer in (describe_uploads(bucket, prefix, "", "", limit, has_sizes=True), *answers):
        records = answer.get("uploads", [])
        is_complete &= len(records) <= limit and all("size_bytes" in one for one in records)
        for record in records:
            began = datetime.fromisoformat(record["initiated_at"])
            upload = OpenUpload(record["key"], record["upload_id"], began)
            by_id.setdefault(upload.upload_id, upload).size_bytes += record.get("size_bytes", 0)
    unended = [
        one for one in by_id.values() if not multipart_parts.find_ended_upload(one.upload_id)
    ]
    return unended, is_complete


def _unsaved_row(bucket: Bucket, record: Json) -> MultipartUpload:
    """Return an upload of another node as a row that is not saved."""
    return MultipartUpload(
        upload_id=record["upload_id"],
        bucket=bucket,
        key=record["key"],
        owner=record["owner"],
        initiated_at=datetime.fromisoformat(record["initiated_at"]),
        headers=record["headers"],
        checksum_algorithm=record["checksum_algorithm"],
        checksum_type=record["checksum_type"],
    )


def choose_parts(gathered: MergedUpload, named: Sequence[tuple[int, str]]) -> tuple[PartInfo, ...]:
    """Return the parts that complete an upload.

    Raises:
        NodesMissing: A part is unknown, and a member that may have it does not answer.
        InvalidPart, InvalidPartOrder, EntityTooSmall: The list does not match the uploaded parts.
    """
    try:
        return multipart_parts.select_completion_parts(gathered.parts, named)
    except InvalidPart:
        if gathered.is_whole:
            raise
        raise NodesUnreachable from None


def _fetch_parts(parts: Sequence[PartInfo], *, is_sealed: bool) -> None:
    """Copy the bodies of parts that are on other nodes to this one.

    Raises:
        BodyMissing: No reachable node has one of them.
        StorageFull: This node's disk is full.
    """
    for part in parts:
        stored_bytes = encrypted_size(part.size_bytes) if is_sealed else part.size_bytes
        if (not part.size_bytes and not is_sealed) or body_reads.has_body(part.sha256):
            continue
        if not body_reads.fetch_body(part.sha256, stored_bytes):
            raise InvalidPart(f"Part {part.number} arrived damaged. Complete the upload again.")


def _announce_ended(upload_id: str) -> None:
    """Notify the members that an upload has ended; `replicate_completed_uploads` retries."""
    ended = multipart_parts.find_ended_upload(upload_id)
    if ended is None:
        return
    nodes = [node for node in _other_members() if node.node_id in ended.untold]
    report = UploadOutcomeReport(outcome=ended.outcome, result=ended.result)
    replies = call_many(_filter_routable(nodes), END_UPLOAD.at(upload_id), report)
    reached = {*replies.answers, *replies.refused_with(HTTPStatus.NOT_FOUND)}
    unreached = [node.node_id for node in nodes if node.node_id not in reached]
    if not ended.is_confirmed or unreached != ended.untold:
        multipart_parts.mark_outcome_confirmed(upload_id, untold=unreached)


def record_ended(upload_id: str, outcome: str, result: Mapping[str, Any]) -> None:
    """Record that an upload has ended on another node."""
    # If it ended differently here at the same time, each node keeps its own outcome.
    with contextlib.suppress(NoSuchUpload):
        commit.run(lambda: multipart_parts.end_upload(upload_id, UploadOutcome(outcome), result))


def next_work() -> NextRun:
    """Return when `replicate_completed_uploads` or `delete_stale_uploads` next has work."""
    if multipart_parts.pending_outcomes(after=0, limit=1):
        return AGAIN
    oldest = MultipartUpload.objects.aggregate(oldest=Min("initiated_at"))["oldest"]
    if oldest is None or not _other_members():
        return IDLE
    return next_run.for_check(next_run.at(oldest + STALE_AFTER).idle_seconds)


def delete_stale_uploads() -> None:
    """Delete old uploads that have ended elsewhere without this node being notified."""
    now = clock.utcnow()
    multipart_parts.delete_old_outcomes(before=now - ENDED_RETENTION)
    by_id = {node.node_id: node for node in _other_members()}
    for upload in MultipartUpload.objects.filter(initiated_at__lt=now - STALE_AFTER).iterator():
        home = by_id.get(ids.node_of_upload(upload.upload_id))
        # This runs once a minute and asks for each upload once an hour.
        if home is None or upload.pk % MINUTES_PER_HOUR != now.minute:
            continue
        [answer] = _fetch_descriptions([home], upload.upload_id)
        # A node that does not know its own upload may have lost its disk; then keep what is here.
        if answer and "ended" in answer:
            ended = answer["ended"]
            record_ended(upload.upload_id, ended["outcome"], ended["result"])


@dataclass(frozen=True, slots=True, kw_only=True)
class Completion:
    """A client's request to complete an upload.

    Attributes:
        parts: Number and entity tag without quotes of each part, ascending.
        checksums: Called with the chosen parts; returns the checksums of the object by algorithm,
            and their type, or raises to refuse.
        condition: As in `put_object`.
    """

    parts: Sequence[tuple[int, str]]
    checksums: Callable[[tuple[PartInfo, ...]], tuple[Mapping[str, str], str]]
    condition: Condition | None = None


def complete_upload(*, upload: MultipartUpload, completion: Completion) -> Entry:
    """Store the object of an upload, wherever its parts are, and end the upload.

    Raises:
        InvalidPart, InvalidPartOrder, EntityTooSmall: The list does not match the uploaded parts.
        NodesMissing, BodyMissing: A part may be on a node that does not answer.
        NoSuchUpload: The upload was completed or aborted in the meantime.
        WriteIndeterminate: Stored here, but too few nodes confirmed it in time. A repeated request
            waits for them again.
    """
    gathered = gather_parts(upload.upload_id)
    if gathered.ended is not None:
        raise NoSuchUpload
    chosen = choose_parts(gathered, completion.parts)
    checksums, checksum_type = completion.checksums(chosen)
    entry = replace(
        multipart_parts.multipart_entry(upload, chosen),
        checksums=dict(checksums),
        checksum_type=checksum_type,
    )
    _fetch_parts(chosen, is_sealed=bool(entry.headers.encryption))
    members = [node.node_id for node in _other_members()]
    digest = _part_list_digest(completion.parts)

    def end(stored: Entry) -> None:
        if multipart_parts.find_ended_upload(upload.upload_id) is not None:
            raise NoSuchUpload
        multipart_parts.end_upload(
            upload.upload_id,
            UploadOutcome.COMPLETED,
            _completion_result(stored, upload.bucket, digest),
            is_confirmed=False,
            untold=members,
        )

    stored = commit_upload(
        bucket=upload.bucket, entry=entry, condition=completion.condition, end=end
    )
    _announce_ended(upload.upload_id)
    return stored


def _completion_result(entry: Entry, bucket: Bucket, parts_digest: str) -> dict[str, object]:
    """Return the result to store for a client that repeats its request."""
    return {
        "bucket": bucket.name,
        "key": entry.key,
        "named": parts_digest,
        "etag": entry.etag,
        "version_id": entry.version_id,
        "checksums": dict(entry.checksums),
        "checksum_type": entry.checksum_type,
        "encryption": dict(entry.headers.encryption),
    }


def _part_list_digest(named: Sequence[tuple[int, str]]) -> str:
    return hashlib.sha256(json.dumps([list(part) for part in named]).encode()).hexdigest()


def previous_completion(
    *, bucket: Bucket, key: str, upload_id: str, parts: Sequence[tuple[int, str]]
) -> Mapping[str, Any] | None:
    """Return how an upload was completed with these parts, on any node; None if it was not.

    Raises:
        UploadSettling: Another node completed it, and too few nodes have confirmed it so far.
        WriteRefused, WriteIndeterminate: This node completed it, and too few have confirmed it.
    """
    here = multipart_parts.find_ended_upload(upload_id)
    if here is None:
        there = gather_parts(upload_id, limit=0).ended
        if there is None or not _is_same_completion(
            there["outcome"], there["result"], bucket, key, parts
        ):
            return None
        if not there.get("is_confirmed", True):
            raise UploadSettling
        return dict(there["result"])
    if not _is_same_completion(here.outcome, here.result, bucket, key, parts):
        return None
    if not here.is_confirmed:
        _replicate_object(here)
        _announce_ended(upload_id)
    return dict(here.result)


def _is_same_completion(
    outcome: str,
    result: Mapping[str, Any],
    bucket: Bucket,
    key: str,
    parts: Sequence[tuple[int, str]],
) -> bool:
    """Return whether an upload was completed with the same parts."""
    ended = (result.get("bucket"), result.get("key"), result.get("named"))
    return outcome == UploadOutcome.COMPLETED and ended == (
        bucket.name,
        key,
        _part_list_digest(parts),
    )


def _replicate_object(ended: EndedUpload) -> None:
    """Replicate the object of an upload to the nodes that its write mode requires.

    Raises:
        WriteRefused, WriteIndeterminate: Too few members can be reached, or confirmed in time.
    """
    event = ReplicationEvent.put_object(
        bucket=ended.result["bucket"],
        key=ended.result["key"],
        etag=ended.result["etag"],
        size=0,
        content_type="",
        metadata={},
    )
    config = cluster_config()
    if bucket := selectors.find_bucket(event.bucket):
        config = replace(config, replication_mode=bucket_consistency.write_mode(bucket))
    # If the log no longer has the event, every node has it.
    with contextlib.suppress(ControlError):
        ReplicationEngine(config).replicate(event)


def _outcome_at(nodes: Sequence[NodeInfo], upload_id: str) -> UploadOutcomeReport | None:
    replies = call_many(nodes, READ_UPLOAD.at(upload_id), _NO_PARTS)
    if silent := replies.errors.keys() - replies.refused_with(HTTPStatus.NOT_FOUND):
        raise NodesUnreachable(f"{', '.join(sorted(silent))} may have completed an upload. Retry.")
    return next((one["ended"] for one in replies.answers.values() if "ended" in one), None)


def abort_upload(*, upload: MultipartUpload, must_answer: Sequence[NodeInfo] = ()) -> None:
    """Abort an upload on every node; its bodies are collected later.

    Args:
        must_answer: Members to ask how it stands, even if they still count as down.

    Raises:
        NoSuchUpload: It was completed or aborted in the meantime.
        NodesUnreachable: One of those members does not answer.
    """
    ended = (
        _outcome_at(must_answer, upload.upload_id) or gather_parts(upload.upload_id, limit=0).ended
    )
    if ended is not None:
        if ended.get("is_confirmed", True):
            record_ended(upload.upload_id, ended["outcome"], ended["result"])
        raise NoSuchUpload
    members = [node.node_id for node in _other_members()]
    commit.run(
        lambda: multipart_parts.end_upload(
            upload.upload_id, UploadOutcome.ABORTED, {}, untold=members
        )
    )
    _announce_ended(upload.upload_id)


def replicate_completed_uploads() -> None:
    """Replicate completed objects to enough nodes, and notify members that missed the end."""
    after = 0
    while pending := multipart_parts.pending_outcomes(after=after, limit=PAGE_ROWS):
        after = pending[-1].pk
        for ended in pending:
            if ended.is_confirmed or _retry_replication(ended):
                _announce_ended(ended.upload_id)


def _retry_replication(ended: EndedUpload) -> bool:
    if ended.ended_at > clock.utcnow() - CONFIRM_AFTER:
        return False
    try:
        _replicate_object(ended)
    except (WriteRefused, WriteIndeterminate):
        return False
    return True
