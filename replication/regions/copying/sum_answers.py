"""Tells another region the sums of its copies here; `differing_spans` asks.

As in `copy_answers`, it learns the keys of its own writes only.
"""

from collections.abc import Sequence

from cluster import selectors as cluster
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import call_many
from replication.regions.copying import copy_answers, local_versions
from replication.regions.gate import destination_buckets
from replication.regions.region_endpoints import (
    CHECK_SUMS,
    COPY_SUMS,
    CopySums,
    SumCheck,
    SumQuestion,
    SumState,
)
from replication.repair.anti_entropy import bucket_sums, index_queries, index_sums, member_gaps
from replication.repair.healing import unreadable_bodies
from rs3gw.common import clock
from rs3gw.storage.models import Bucket

BODY_CHECK_SECONDS = 10.0
BODY_CHECK_ROWS = 200
MEMBER_TIMEOUT_SECONDS = 2 * member_gaps.SEARCH_SECONDS_MAX


@serve(CHECK_SUMS)
def handle_check(caller: Caller, request: SumCheck) -> SumState:
    is_ready = index_sums.update(recount_rows=index_sums.COMPARISON_ROWS)
    if not (is_ready and request["bodies"]):
        return SumState(is_ready=is_ready, is_usable=is_ready)
    is_usable = member_gaps.fill_all()
    if not caller.is_member:
        unreadable_bodies.check_sample()
        # Any member may answer the next questions, so each must have what the others have.
        others = [node for node in cluster.routable() if not node.is_self]
        replies = call_many(others, CHECK_SUMS, request, timeout_seconds=MEMBER_TIMEOUT_SECONDS)
        is_usable &= not replies.errors and all(a["is_usable"] for a in replies.answers.values())
    return SumState(is_ready=True, is_usable=is_usable)


@serve(COPY_SUMS)
def handle_question(caller: Caller, question: SumQuestion) -> CopySums:
    incarnation = question["incarnation"]
    with reject_parse_errors():
        sections = index_queries.parse_ranges(question["sections"])
        spans = index_queries.parse_ranges(question["spans"])
        bucket = destination_buckets.find_destination(
            caller.region, question["bucket"], incarnation, question["account"]
        )
    answer = CopySums(is_ready=index_sums.update(), is_usable=False, sums=[], addends=[])
    if bucket is None or bucket_sums.has_stand_ins(bucket.pk):
        return answer
    if question["bodies"] and not readable_buckets([bucket]):
        return answer
    writers = local_versions.region_writer_ids(caller.region)
    is_shared = copy_answers.is_shared_with(caller.region, bucket, incarnation)
    if spans:
        answer["addends"] = [
            (one.actor, one.seq, one.amount, one.key if one.actor in writers else "")
            for one in bucket_sums.addends(bucket.pk, spans)
            if is_shared or one.actor in writers
        ]
    else:
        sums = (
            index_sums.span_sums(sections, bucket.pk)
            if sections
            else index_sums.section_sums(bucket.pk)
        )
        answer["sums"] = [row for row in sums if is_shared or row[0] in writers]
    answer["is_usable"] = True
    return answer


def readable_buckets(buckets: Sequence[Bucket]) -> list[Bucket]:
    """Return the buckets that lack no body, as far as that is known without reading them whole.

    Their first versions are checked one by one. The census vouches for the others.
    """
    deadline = clock.monotonic() + BODY_CHECK_SECONDS
    lacking, is_counted = unreadable_bodies.bucket_names(), unreadable_bodies.are_all_known()

    def is_readable(bucket: Bucket) -> bool:
        if bucket.name in lacking or clock.monotonic() > deadline:
            return False
        page = local_versions.read_page(bucket.pk, "", BODY_CHECK_ROWS)
        return (is_counted or not page.until) and not unreadable_bodies.find_and_queue(page.entries)

    return list(filter(is_readable, buckets))
