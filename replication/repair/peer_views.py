"""Endpoints where other members read this node's index sums, entries, bodies and keys."""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import wraps
from typing import Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse, HttpResponseBase, JsonResponse

from cluster import selectors as cluster_selectors
from cluster.peer.auth import problem, signed
from replication.log import backfill, progress, quorum_reads, selectors
from replication.log.core.body_placement import confirms_copy
from replication.log.core.envelope import MalformedBatch, decode_batch
from replication.log.peer_views import sender_of
from replication.log.quorum_reads import claims
from replication.models import DropMark, HealingItem
from replication.repair import catch_up, index_repair, returned_members
from replication.repair.anti_entropy import index_queries
from replication.repair.anti_entropy.compare import DOTS_AT_ONCE
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import parse_count
from rs3gw.storage import blobs, garbage_collector, rows
from rs3gw.storage import selectors as storage_selectors

BATCH_TYPE = "application/x-rs3gw-batch"
# Ids of writers have up to 19 digits; Python refuses to read numbers of thousands of digits.
_NUMBER = re.compile(r"[0-9]{1,19}")
NAMED_MAX = 500
_SHA256 = re.compile(r"^[0-9a-f]{64}$")
_UNREADABLE = (
    MalformedBatch,
    ValueError,
    OverflowError,
    RecursionError,
    KeyError,
    TypeError,
    AttributeError,
)
View = Callable[[HttpRequest], HttpResponse]
SignedView = Callable[..., HttpResponseBase]


class Refused(Rs3gwError):
    """This node refuses a member's request."""

    status = 400


class MalformedQuestion(Refused):
    code = "MalformedRequest"
    default_message = "This node cannot read the request."


class Outdated(Refused):
    """An evicted or removed node sent entries that could undo deletes."""

    code = "JoinAgain"
    status = 421
    default_message = "This node was evicted or removed: it must join again."


class HasNoVote(Refused):
    """This node does not count for a majority yet: it is joining or has just started."""

    code = "NoMember"
    status = 409
    default_message = "This node does not know yet whether it has all confirmed writes."


def _for_members(view: View) -> SignedView:
    """Wrap a view: accept only signed requests of members, and turn errors into answers."""

    @signed(body="hash", scopes=("cluster",))
    @wraps(view)
    def answer(request: HttpRequest) -> HttpResponse:
        try:
            return view(request)
        except Refused as error:
            return problem(error.status, error)

    return answer


@contextmanager
def _parsing(form: str = "") -> Iterator[None]:
    """Refuse a malformed request; the message is `form`, or else the parser's error."""
    try:
        yield
    except _UNREADABLE as error:
        raise MalformedQuestion(form or str(error)) from None


def _body(request: HttpRequest) -> Any:
    return request.peer_body  # type: ignore[attr-defined]


def _texts(request: HttpRequest, *names: str) -> list[str]:
    with _parsing():
        fields = json.loads(_body(request))
        texts = [fields[name] for name in names]
        if not all(isinstance(text, str) for text in texts):
            raise TypeError("These must be texts: " + ", ".join(names))
    return texts


def _join_batch(request: HttpRequest) -> HttpResponse:
    _require_current(request)
    with _parsing():
        index_repair.join(decode_batch(_body(request)))
    return HttpResponse(b"joined", content_type="text/plain")


def _require_current(request: HttpRequest) -> None:
    if progress.is_outdated(sender_of(request).node_id):
        raise Outdated


@_for_members
def digest(request: HttpRequest) -> HttpResponse:
    """Answer a question of a node that compares its index with this one."""
    with _parsing():
        question = index_queries.Question.from_json(json.loads(_body(request)))
    return JsonResponse(index_queries.answer(question))


@_for_members
def written(request: HttpRequest) -> HttpResponse:
    """Return a page of one writer's changes that are still in the index."""
    numbers = [request.GET.get(name, "") for name in ("actor", "after_seq", "after")]
    if not all(_NUMBER.fullmatch(number) for number in numbers):
        raise MalformedQuestion("The request needs actor, after_seq and after.")
    actor, after_seq, after = (min(int(number), 2**63 - 1) for number in numbers)
    page = backfill.encode_written(actor, after_seq, after)
    return HttpResponse(page, content_type=BATCH_TYPE)


@_for_members
def blobs_held(request: HttpRequest) -> HttpResponse:
    """Answer which of the named bodies are `present` here, and which are `held` for good."""
    with _parsing("Send {'bodies': [[sha256, size], ...]}."):
        named = json.loads(_body(request))["bodies"][:NAMED_MAX]
        wanted = {str(sha256): int(size_bytes) for sha256, size_bytes in named}
    return JsonResponse(holding_of(wanted))


def holding_of(wanted: Mapping[str, int]) -> dict[str, list[str]]:
    """Return which of these bodies, given with their sizes, are here and which are held."""
    names = [sha256 for sha256 in wanted if _SHA256.match(sha256)]
    # The marks must be read before the disk; see `replication.log.core.body_placement`.
    unreliable = _unreliable(names)
    present = [sha256 for sha256 in names if _is_present(sha256, wanted[sha256])]
    held = [
        sha256
        for sha256 in present
        if confirms_copy(
            is_marked=sha256 in unreliable,
            is_on_disk=blobs.is_installed(sha256),
            is_named=garbage_collector.is_referenced(sha256),
        )
    ]
    return {"held": held, "present": present}


def _unreliable(names: Sequence[str]) -> set[str]:
    """Return those bodies that are about to be deleted, are missing, or may be damaged."""
    marked = DropMark.objects.filter(sha256__in=names).values_list("sha256", flat=True)
    damaged = HealingItem.objects.filter(sha256__in=names).values_list("sha256", flat=True)
    return {*marked, *damaged}


def _is_present(sha256: str, size_bytes: int) -> bool:
    stored_bytes = blobs.stored_bytes(sha256)
    if stored_bytes is None:
        inline = rows.read_inline(sha256)
        stored_bytes = None if inline is None else len(inline)
    return stored_bytes == size_bytes


@signed(body="hash", scopes=("cluster", "pair"))
def frontier(request: HttpRequest) -> HttpResponse:
    """Answer the last change of each writer that was applied here.

    With `highest`, gaps do not count. With `ranges`, which is a digest of what the sender has
    applied, the answer also names the changes behind gaps; it is empty when both have applied the
    same. With `told`, a member with that writer id also gets the frontiers that it last reported.
    """
    if "ranges" in request.GET:
        if not cluster_selectors.self_info().has_all_writes:
            # Its answer would count towards a majority.
            return problem(409, HasNoVote())
        return JsonResponse(catch_up.answer(request.GET["ranges"]))
    applied = selectors.highest_applied() if "highest" in request.GET else selectors.frontiers()
    answer: dict[str, object] = {str(actor): seq for actor, seq in applied.items()}
    disk, sender = parse_count(request.GET.get("told", "")), sender_of(request)
    if disk is not None and sender.is_member():
        answer["told"] = progress.last_reported(sender.node_id, disk)
    return JsonResponse(answer)


@_for_members
def entries(request: HttpRequest) -> HttpResponse:
    """Answer a page of the index (GET) or entries by their dots (POST), or merge entries (PUT)."""
    if request.method == "PUT":
        return _join_batch(request)
    if request.method == "GET":
        page = backfill.encode_page(parse_count(request.GET.get("after", "")) or 0)
        return HttpResponse(page, content_type="application/octet-stream")
    with _parsing():
        named = json.loads(_body(request))["dots"][:DOTS_AT_ONCE]
        dots = [(int(actor), int(seq)) for actor, seq in named]
    return HttpResponse(backfill.encode_dots(dots), content_type=BATCH_TYPE)


@_for_members
def entries_known(request: HttpRequest) -> HttpResponse:
    """Answer what this node knows of the named values: a node that joins again asks."""
    with _parsing("Send {'keys': [[incarnation, key, version, actor, seq]]}."):
        named = json.loads(_body(request))["keys"]
        keys = [(str(UUID(i)), str(key), str(v), int(a), int(n)) for i, key, v, a, n in named]
    return JsonResponse({"known": returned_members.what_is_known(keys)})


@_for_members
def registers(request: HttpRequest) -> HttpResponse:
    """Answer registers and buckets of this node (GET), or merge another node's (PUT).

    With `bucket`, the answer is about the buckets of that name alone.
    """
    if request.method == "PUT":
        _require_current(request)
        with _parsing():
            backfill.join_control(json.loads(_body(request)))
        return JsonResponse({})
    return JsonResponse(backfill.control_snapshot(request.GET.get("bucket", "")))


@_for_members
def key(request: HttpRequest) -> HttpResponse:
    """Answer what this node holds of a key (POST), or merge what another one holds (PUT)."""
    if request.method == "PUT":
        return _join_batch(request)
    if not cluster_selectors.has_vote():
        raise HasNoVote
    bucket_name, name, known_digest = _texts(request, "bucket", "key", "digest")
    bucket = storage_selectors.find_bucket(bucket_name)
    return HttpResponse(quorum_reads.answer(bucket, name, known_digest), content_type=BATCH_TYPE)


@_for_members
def claim(request: HttpRequest) -> HttpResponse:
    """Grant a claim to a key (POST), or take it back (DELETE)."""
    bucket, name, token = _texts(request, "bucket", "key", "token")
    if request.method == "DELETE":
        claims.release(bucket, name, token)
        return HttpResponse(b"released", content_type="text/plain")
    if not cluster_selectors.has_vote():
        raise HasNoVote
    is_granted = claims.grant(bucket, name, token, clock.monotonic())
    answer = quorum_reads.GRANTED if is_granted else quorum_reads.HELD
    return HttpResponse(answer, content_type="text/plain")
