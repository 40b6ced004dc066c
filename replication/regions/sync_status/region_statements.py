"""Asks each paired region whether it still has the buckets that were copied, and stores the answer.

This region keeps a receipt for each rule whose bucket has been copied completely. A receipt becomes
wrong if the other region is rebuilt, or loses or deletes the bucket. So one node regularly obtains
a statement from each region: its identity, and which of the common buckets it lacks or cannot read.
`statement_answers` is the answering side.

The summary of a statement comes with the region's status report (`SECTION`), and has a version. The
buckets are asked about by name only when that version, or the list of common buckets, has changed.
Otherwise neither region uses its disk.
"""

import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from django.conf import settings
from django.db.models import QuerySet

from cluster.reports import Section
from cluster.rpc import call
from cluster.rpc.calls import Peer
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.sending import event_transport
from replication.log.status import rule_index
from replication.log.status.selectors import find_region
from replication.models import CopyKind, ReplicationRegion
from replication.regions.agreed import mirror_terms, receipts
from replication.regions.agreed.bucket_reads import bucket_marks
from replication.regions.copying import coverage, job_scheduler
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.receipt_values import (
    EVERY,
    NAMES_MAX,
    Statement,
    bounded,
    is_listed,
)
from replication.regions.region_endpoints import (
    STATEMENT,
    AskedBucket,
    StatementAnswer,
    StatementQuery,
)
from replication.regions.sending import region_routes
from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from replication.regions.sync_status.statement_answers import BUCKETS_MAX, summary_for
from replication.regions.transforms.core.event_rewriting import bucket_mapping
from replication.repair.healing.unreadable_bodies import KNOWN_MAX
from rs3gw.common import hlc, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

logger = logging.getLogger(__name__)
# The longest text from another region that is stored, in characters.
TEXT_CHARS_MAX = 200
# The timeout, in seconds, for one node of a region, after which the next node is tried.
NODE_SECONDS = 2.0
# If a region's report has brought no statement for this many seconds, the region is asked directly.
REPORTED_SECONDS_MAX = 8.0


@dataclass(frozen=True, slots=True, kw_only=True)
class _Question:
    """Everything that is needed to ask one region for its statement.

    Attributes:
        buckets: The common buckets, by their name in this region.
        blank: The statement that results if the region reports no problem.
        last: The statement that is stored now.
    """

    region: ReplicationRegion
    buckets: Mapping[str, AskedBucket]
    blank: Statement
    last: Statement


# For each region: the inputs of the last question about single buckets, and the resulting
# statement. The question is repeated only when the inputs change.
_answered: dict[str, tuple[object, Statement]] = process_state.resettable({})


def refresh(only: str = "") -> None:
    """Ask all reachable paired regions, or the region `only`, and store their statements."""
    for name, contact in region_watch.contacts().items():
        if only in ("", name) and contact.state is not ContactState.SILENT:
            _record(name, None)


def refresh_unreported() -> bool:
    """Ask the regions whose reports have lately brought no statement.

    The result says whether there is any paired region.
    """
    names = region_watch.contacts()
    for name in names if _is_recorded_here() else ():
        if SECTION.received(name, asks_others=False).age_seconds > REPORTED_SECONDS_MAX:
            refresh(name)
    return bool(names)


def _is_recorded_here() -> bool:
    """Return whether this node is the one that records the statements for its region."""
    return job_scheduler.is_assigned_to_this_node("receipts")


def _record(region: str, summary: StatementAnswer | None) -> None:
    """Complete and store a region's statement. Without a `summary`, ask the region for one."""
    if question := _read_question(region):
        try:
            _store(question, _ask(question, summary))
        except Rs3gwError as error:
            logger.debug("%s has made no statement about its copies: %s", region, error.message)


SECTION = Section(
    "statement",
    StatementAnswer | None,
    for_region=summary_for,
    on_arrival=_record,
    is_kept=True,
    age_seconds_max=lambda _region: 0.0 if _is_recorded_here() else None,
)


@prepared_for_arguments
def received_buckets(region: str) -> QuerySet[Bucket, tuple[str, object, str, int, int]]:
    """Query the buckets that were created in `region`, in the order in which they arrived here.

    Each row has the name, the incarnation (UUID), the owner, and the writer and sequence number of
    the bucket's creation.
    """
    rows = Bucket.objects.filter(region=region, state__in=SERVED_STATES).order_by("pk")
    rows = rows.exclude(name__startswith=DRILL_PREFIX)
    return rows.values_list("name", "incarnation", "owner", "create_actor", "create_seq")


def incomplete_copies(region: str) -> set[str]:
    """Return the buckets from a region that it has not reported as completely sent."""
    if region not in receipts.stating_regions():
        return set()
    last = receipts.last_statement(region)
    return {
        name
        for number, (name, *_) in enumerate(received_buckets(region))
        if number >= last.received_count or is_listed(name, last.unsent)
    }


@cached_while_quiet
def _read_question(region: str) -> _Question | None:
    """Return the question for a region, or None if no receipts are kept for that region."""
    row = find_region(region)
    if row is None or region not in receipts.stating_regions():
        return None
    buckets, received_count = _common_buckets(region)
    blank = Statement(receiver=receipts.receiver_id(region), received_count=received_count)
    return _Question(region=row, buckets=buckets, blank=blank, last=receipts.last_statement(region))


def _read_common_buckets(region: str) -> tuple[dict[str, AskedBucket], int]:
    """Return the buckets to ask a region about, and how many of them came from it."""
    buckets = {
        name: AskedBucket(name=name, incarnation=str(uuid), account=owner, created=(actor, seq))
        for name, uuid, owner, actor, seq in received_buckets(region)
    }
    received_count = len(buckets)
    for one in coverage.stored_receipts().by_rule.values():
        rule = one.rule
        is_counted = rule.region == region and one.receipt.at_ms
        if is_counted and rule.bucket not in buckets and not rule.bucket.startswith(DRILL_PREFIX):
            passage = bucket_mapping(rule, settings.RS3GW_REGION)
            buckets[rule.bucket] = AskedBucket(
                name=passage.other_bucket,
                incarnation=passage.incarnation(one.incarnation),
                account=one.owner,
                created=None,
            )
    return buckets, received_count


_common_buckets = cached_while_quiet(_read_common_buckets, marks=bucket_marks)


def _ask(question: _Question, summary: StatementAnswer | None) -> Statement:
    """Return a region's current statement, and send only the requests that are needed for it."""
    name, destination = question.region.name, region_routes.region_destination(question.region)
    peer = event_transport.peer_group(destination, node_timeout_seconds=NODE_SECONDS)
    answer = summary or call(peer, STATEMENT, StatementQuery(buckets=[]))
    inputs = answer["version"], question.buckets, question.blank
    if name not in _answered or _answered[name][0] != inputs:
        _answered[name] = inputs, _ask_about_buckets(peer, question)
    return replace(
        _answered[name][1],
        sends=bounded([bucket[:63] for bucket in answer.get("sends", [EVERY])]),
        identity=answer["identity"][:TEXT_CHARS_MAX],
        obstacle=answer["obstacle"][:TEXT_CHARS_MAX],
        unsent=bounded([bucket[:63] for bucket in answer["unsent"]]),
        importing=bounded([bucket[:63] for bucket in answer.get("importing", ())]),
    )


def _ask_about_buckets(peer: Peer, question: _Question) -> Statement:
    """Ask a region, page by page, which of the common buckets it lacks or cannot read.

    The receipts of buckets that the region has newly forgotten are voided.
    """
    names, unknown, deleted = list(question.buckets), list[str](), list[str]()
    lost: dict[str, tuple[str, ...]] = {}
    held: dict[str, int] = {}
    for start in range(0, len(names), BUCKETS_MAX):
        page = dict(enumerate(names[start : start + BUCKETS_MAX]))
        query = StatementQuery(buckets=[question.buckets[name] for name in page.values()])
        answer = call(peer, STATEMENT, query)
        held |= {page[index]: count for index, count in answer.get("held", ()) if index in page}
        unknown += [page[index] for index in page.keys() & answer["unknown"]]
        deleted += [page[index] for index in page.keys() & answer["deleted"]]
        for index, hashes in answer["unreadable"]:
            if index in page:
                lost[page[index]] = tuple(one[:64] for one in hashes[:KNOWN_MAX])
    _void_receipts(question, [one for one in unknown if not is_listed(one, question.last.absent)])
    _refill(question, {*question.last.absent} - {*unknown, *deleted})
    return replace(
        question.blank,
        held_deletes=dict(sorted(held.items())[:NAMES_MAX]),
        absent=bounded([*unknown, *deleted]),
        unreadable={name: lost.get(name, ()) for name in bounded(lost)},
    )


def _void_receipts(question: _Question, forgotten: list[str]) -> None:
    """Invalidate the receipts of buckets that a region has forgotten, so they are copied again."""
    by_bucket = rule_index.rules_to_region(question.region.name).by_bucket
    counted = {name for name, one in coverage.stored_receipts().by_rule.items() if one.is_valid}
    rules = {rule.name for name in forgotten for rule in by_bucket.get(name, ())}
    receipts.void(sorted(rules & counted))


def _refill(question: _Question, returned: Collection[str]) -> None:
    """Copy buckets again whose copy was deleted, and has since been made anew by a later object."""
    region = question.region.name
    absent_ms = hlc.physical_ms(receipts.STATEMENTS.last_write_hlc(region)) if returned else 0
    for one in coverage.stored_receipts().by_rule.values() if returned else ():
        rule, is_outdated = one.rule, one.is_valid and one.receipt.at_ms < absent_ms
        if is_outdated and rule.region == region and rule.bucket in returned and not rule.is_mirror:
            receipts.void([rule.name])
            order = JobSpec(
                kind=CopyKind.BACKFILL, region=region, bucket=rule.bucket, rule=rule.name
            )
            controls.start(order, f"the copy in {region} was deleted", restart=True)


def _store(question: _Question, statement: Statement) -> None:
    """Save a statement if it has changed. A new identity of the region voids all its receipts."""
    region, last = question.region.name, question.last
    if statement == last:
        return
    is_other = last.identity not in ("", statement.identity) and last.receiver == statement.receiver
    # A mirror exchanges identities itself.
    if is_other and not mirror_terms.active_mirror_with(region):
        receipts.reset(region)
        statement = replace(statement, receiver=receipts.receiver_id(region))
    receipts.save_statement(region, statement)
