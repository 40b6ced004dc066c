"""Answers paired regions, and members that trace a key or compare conflict strategies."""

import hashlib
import json
import shutil
from uuid import UUID

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_http_methods, require_POST

from cluster.peer.auth import problem, signed
from replication.log.errors import ControlError
from replication.log.peer_views import sender_of
from replication.regions import pairing, share_agreements, tracing
from replication.regions.copying import copy_answers
from replication.regions.core.topology import shared_with
from replication.regions.insight import topology
from replication.regions.pairing import INVITE_SCOPE
from replication.repair.peer_views import MalformedQuestion
from rs3gw.common.errors import Rs3gwError, SealError
from rs3gw.storage import blobs, commit, rows, selectors
from rs3gw.storage.blobs import open_held

CANARY_BYTES_MAX = 512 * 1024


@signed(body="hash", scopes=("pair",))
def copies(request: HttpRequest) -> HttpResponse:
    """Answer whether a range of keys is the same here, or which items are missing."""
    try:
        question = json.loads(request.peer_body)  # type: ignore[attr-defined]
        return JsonResponse(copy_answers.answer(sender_of(request).region, question))
    except (KeyError, TypeError, ValueError, RecursionError, AttributeError) as error:
        return problem(400, MalformedQuestion(f"The comparison is malformed: {error!r}"))


class MalformedPairing(Rs3gwError):
    code = "MalformedRequest"
    default_message = "Send a JSON object with the fields that the protocol defines."


@signed(scopes=(INVITE_SCOPE,))
@require_http_methods(["GET", "POST"])
def pair(request: HttpRequest) -> HttpResponse:
    """Pair with a region that has a token. GET only answers the endpoints and keeps the token."""
    if request.method == "GET":
        return JsonResponse({"endpoints": pairing.own_endpoints()})
    invite_id = request.peer.scope.partition(":")[2]  # type: ignore[attr-defined]
    try:
        message = json.loads(request.peer_body)  # type: ignore[attr-defined]
        region, endpoints = str(message["region"]), [str(each) for each in message["endpoints"]]
        accepted = pairing.accept_region(
            invite_id, region=region, endpoints=endpoints, shares=message.get("shares")
        )
        return JsonResponse(accepted)
    except (ValueError, KeyError, TypeError):
        return problem(400, MalformedPairing())
    except (ControlError, pairing.NotInvited) as error:
        return problem(409, error)


@signed(scopes=("pair",))
@require_POST
def next_key(request: HttpRequest) -> HttpResponse:
    """Take the next key of a paired region."""
    region = sender_of(request).region
    try:
        sealed = str(json.loads(request.peer_body)["key"])  # type: ignore[attr-defined]
        key = pairing.open_next_key(region, sealed)
    except (ValueError, KeyError, TypeError):
        return problem(400, MalformedPairing())
    except SealError as error:
        return problem(400, error)
    pairing.take_next_key(region, key, author=f"region {region}")
    return JsonResponse({})


@signed(scopes=("pair",))
@require_POST
def shares(request: HttpRequest) -> HttpResponse:
    """Record the settings that a paired region offers to share; answer this region's offer."""
    try:
        message = json.loads(request.peer_body)  # type: ignore[attr-defined]
    except ValueError:
        message = None
    if not isinstance(message, dict):
        return problem(400, MalformedPairing())
    return JsonResponse(share_agreements.receive_offer(sender_of(request).region, message))


class BadCanary(Rs3gwError):
    """A canary is too large, or this node could not read back what it had written."""

    code = "BadCanary"
    default_message = f"A canary has at most {CANARY_BYTES_MAX} bytes."


@signed(scopes=("cluster", "pair"))
def space(request: HttpRequest) -> HttpResponse:
    """Answer the free space for bodies in bytes; empty if they are at an S3 endpoint."""
    if settings.RS3GW_BODY_STORE == "s3":
        return HttpResponse("", content_type="text/plain")
    free_bytes = shutil.disk_usage(settings.RS3GW_DATA_DIR).free
    return HttpResponse(str(free_bytes), content_type="text/plain")


@signed(scopes=("cluster", "pair"))
def canary(request: HttpRequest) -> HttpResponse:
    """Write bytes to disk and into the database, and answer the hash of what is read back.

    No entry refers to them, so garbage collection removes them.
    """
    data: bytes = request.peer_body  # type: ignore[attr-defined]
    if len(data) > CANARY_BYTES_MAX:
        return problem(413, BadCanary())
    staged = blobs.stage([data])
    staged.install()
    small = data[: settings.RS3GW_INLINE_BODY_MAX_BYTES]
    name = hashlib.sha256(small).hexdigest()
    commit.run(lambda: rows.upsert_inline(name, small))
    body = open_held(staged.sha256_hex)
    if rows.read_inline(name) != small or body is None:
        return problem(500, BadCanary("The test data was written but cannot be read back."))
    sha256 = hashlib.sha256(b"".join(body.read(0, body.size_bytes))).hexdigest()
    return HttpResponse(sha256, content_type="text/plain")


@signed(scopes=("pair",))
def rules(request: HttpRequest) -> HttpResponse:
    """Answer this region's rules about buckets that it has in common with the one that asks."""
    asking = sender_of(request).region
    edges = shared_with(asking, topology.own_edges())
    return JsonResponse({"rules": [edge.to_json() for edge in edges]})


@signed(scopes=("pair",))
def links(request: HttpRequest) -> HttpResponse:
    """Answer the state of this region's links for buckets that the asking region also has."""
    return JsonResponse(topology.links_answer(sender_of(request).region))


@signed(body="hash", scopes=("cluster",))
def strategy(request: HttpRequest) -> HttpResponse:
    """Return the strategy by which all conflicts of a bucket are decided here, as text."""
    try:
        incarnation = str(UUID(request.GET.get("bucket", "")))
    except ValueError:
        return problem(400, MalformedQuestion("Name the incarnation of a bucket."))
    bucket = selectors.find_incarnation(incarnation)
    if bucket is None:
        return problem(404, MalformedQuestion("This node does not know the bucket."))
    return HttpResponse(bucket.resolution_in_force, content_type="application/json")


@signed(body="hash", scopes=("cluster", "pair"))
def trace(request: HttpRequest) -> HttpResponse:
    """Give a member the full trace of a key, and another region only the served version."""
    try:
        query = json.loads(request.peer_body)  # type: ignore[attr-defined]
        if not sender_of(request).is_member():
            return JsonResponse(tracing.answer_region(sender_of(request).region, query))
        version_id = query["version_id"]
        question = tracing.TraceQuery(
            bucket=str(query["bucket"]),
            key=str(query["key"]),
            version_id=None if version_id is None else str(version_id),
        )
    except (ValueError, RecursionError, KeyError, TypeError, AttributeError):
        message = "Send a JSON object with bucket, key and version_id."
        return JsonResponse({"code": "MalformedRequest", "message": message}, status=400)
    return JsonResponse(tracing.local_report(question))
