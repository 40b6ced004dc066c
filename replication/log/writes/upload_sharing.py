"""Sends the records of multipart uploads to all members.

A client's request sends its own change, and waits as the write mode requires. In the background,
every member passes on all that it has, once to each writer ID. That reaches members that were away,
are new or have lost their disk, even if the node that took the request is gone.

A node that was away has a new incarnation. It then asks for each upload once, to learn of its end.
"""

import hashlib
import math
from collections.abc import Callable, Collection, Sequence
from functools import partial
from http import HTTPStatus

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.config import ReplicationMode
from cluster.core.node import NodeInfo
from cluster.rpc import call, start_calls
from cluster.services import LeaveProgress
from replication.log.errors import ControlError, WriteIndeterminate
from replication.log.member_endpoints import MERGE_UPLOAD, UploadDescription
from replication.log.sending import link_breakers
from replication.log.writes import bucket_consistency, upload_ends, upload_records, write_modes
from rs3gw.bodies import body_reads
from rs3gw.common import clock, database, identity
from rs3gw.storage import commit
from rs3gw.storage.errors import NoSuchUpload
from rs3gw.storage.models import MultipartUpload, UploadPart
from rs3gw.storage.multipart_parts import PartRecord

PAGE_ROWS = 200
PAGE_INLINE_BYTES = 256 * 1024
RUN_SECONDS = 20.0
HANDOVER_SECONDS = 60.0
RETRY_SECONDS = 1.0
# Unlike `<>`, these three can use the index.
_UNSENT = " UNION ALL ".join(
    f"SELECT upload_id FROM storage_multipartupload WHERE ended_with IS NULL AND sent_to {test}"  # noqa: S608
    for test in ("IS NULL", "< %s", "> %s")
)


def _receivers() -> list[NodeInfo]:
    return [node for node in cluster_selectors.routable() if not node.is_self]


def send_and_wait(
    upload: MultipartUpload, parts: Sequence[PartRecord] = (), keepers: Collection[str] = ()
) -> list[PartRecord]:
    """Send a change, and wait for the write mode; return the later parts that members have.

    Args:
        keepers: The members with its body. They must confirm it in any mode, or they delete that.

    Raises:
        NoSuchUpload: A member knows that the upload has ended.
        WriteIndeterminate: Too few members confirmed it in time. The others get it later.
    """
    if not cluster_selectors.registered_peers():
        return []
    mode = bucket_consistency.write_mode(upload.bucket)
    changes = upload_records.describe_changes(upload, parts)
    requests = [(node, changes) for node in link_breakers.usable_members(_receivers())]
    calls = start_calls(
        MERGE_UPLOAD, requests, timeout_seconds=settings.RS3GW_WRITE_TIMEOUT_SECONDS
    )
    needed, electorate = write_modes.needed_acks(mode), cluster_selectors.electorate()
    own = identity.load().node_id

    def is_enough(answered: Collection[str]) -> bool:
        confirmed = {own, *answered}
        has_majority = mode == ReplicationMode.ASYNCHRONOUS or electorate.is_reached(confirmed)
        return has_majority and len(confirmed) >= needed and confirmed.issuperset(keepers)

    answers = calls.wait(until=is_enough).answers
    for answer in answers.values():
        _raise_if_ended(upload, answer)
    if not is_enough(answers):
        acked = len({own, *answers})
        raise WriteIndeterminate(version_id="", acked=acked, needed=max(needed, acked + 1))
    return [part for answer in answers.values() for part in upload_records.parts_of(answer)]


def _raise_if_ended(upload: MultipartUpload, answer: UploadDescription) -> None:
    if "ended" in answer:
        upload_ends.record(upload.upload_id, answer["ended"])
        raise NoSuchUpload


def send_missing(*, on_progress: Callable[[int, int], None] = lambda *_: None) -> int:
    """Send the reachable members what they may lack; return how many uploads are left to send."""
    nodes = _receivers()
    if not nodes:
        return 0
    incarnation = cluster_selectors.self_info().incarnation
    name = _name_of(nodes, incarnation)
    unsent = [row[0] for row in database.fetch_all(_UNSENT, (name, name))]
    deadline, done, failed = clock.monotonic() + RUN_SECONDS, 0, set[str]()
    for upload_id in unsent:
        if clock.monotonic() > deadline or len(failed) == len(nodes):
            break
        on_progress(done, len(unsent))
        upload = upload_records.find_open(upload_id)
        done += upload is None or _send_upload(upload, nodes, incarnation, failed)
    return len(unsent) - done


def _name_of(nodes: Sequence[NodeInfo], incarnation: int) -> int:
    writers = repr((incarnation, sorted(node.actor for node in nodes)))
    return int.from_bytes(hashlib.sha256(writers.encode()).digest()[:7])


def _send_upload(
    upload: MultipartUpload, nodes: Sequence[NodeInfo], incarnation: int, failed: set[str]
) -> bool:
    """Return whether all these members have the upload now; add those that fail to `failed`."""
    sent, is_done = dict(upload.sent_through or {}), not failed
    for node in (node for node in nodes if node.node_id not in failed):
        try:
            _send_to(node, upload, sent, incarnation)
        except NoSuchUpload:
            return True
        except transport.PeerError as error:
            is_done = False
            # A deleted bucket says nothing about the other uploads.
            if not isinstance(error, transport.PeerRefused) or error.status != HTTPStatus.NOT_FOUND:
                failed.add(node.node_id)

    def save() -> None:
        row = MultipartUpload.objects.filter(pk=upload.pk)
        # This locks the row, so no part is added after the check below.
        row.update(sent_through=sent)
        if is_done and not _next_page(upload, min(sent[str(node.actor)] for node in nodes)):
            row.update(sent_to=_name_of(nodes, incarnation))

    if is_done or sent != (upload.sent_through or {}):
        commit.run(save)
    return is_done


def _send_to(
    node: NodeInfo, upload: MultipartUpload, sent: dict[str, int], incarnation: int
) -> None:
    """Send the parts that are here now, and note in `sent` how far the member has them."""
    writer, asked = str(node.actor), f"{node.actor} asked"
    last_id = upload.parts.order_by("pk").values_list("pk", flat=True).last() or 0
    while sent.get(asked) != incarnation or sent.get(writer, -1) < last_id:
        page = _next_page(upload, sent.get(writer, 0))
        changes = upload_records.describe_changes(upload, [PartRecord.of(row) for row in page])
        _raise_if_ended(upload, call(node, MERGE_UPLOAD, changes))
        sent[writer] = page[-1].pk if page else last_id
        sent[asked] = incarnation


def _next_page(upload: MultipartUpload, after_id: int) -> list[UploadPart]:
    page, inline_bytes = [], 0
    for row in upload.parts.filter(pk__gt=after_id).order_by("pk")[:PAGE_ROWS]:
        page.append(row)
        inline_bytes += row.size_bytes if body_reads.is_inline(row.size_bytes) else 0
        if inline_bytes > PAGE_INLINE_BYTES:
            break
    return page


def hand_over(progress: LeaveProgress) -> None:
    """Wait until the reachable members have all uploads of this node, which is leaving.

    Raises:
        ControlError: They do not take them. The node is still leaving.
        LeaveCancelled: An operator cancelled the leave.
    """
    report = partial(progress.report, "handing over unfinished uploads")
    deadline, fewest = 0.0, math.inf
    while left := send_missing(on_progress=report):
        if left < fewest:
            deadline, fewest = clock.monotonic() + HANDOVER_SECONDS, left
        elif clock.monotonic() > deadline:
            raise ControlError(
                f"Unfinished multipart uploads that other nodes have not taken over: {left}. The "
                "node stays. Check that the others work and have room, then leave again."
            )
        clock.sleep(RETRY_SECONDS)
