"""Answers other regions, and members, about fail-overs and drills."""

import json
from dataclasses import asdict

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_POST

from cluster.peer.auth import problem, signed
from replication.log.errors import ControlError
from replication.log.peer_views import refuse, sender_of
from replication.regions.failover import drill_buckets, exchange, reports


@signed(scopes=("pair",))
@require_POST
def region(request: HttpRequest, *, is_drill: bool = False) -> HttpResponse:
    try:
        asking = exchange.partner(sender_of(request).region)
        message = json.loads(request.peer_body)  # type: ignore[attr-defined]
        if is_drill:
            return JsonResponse(
                drill_buckets.answer(asking, str(message["bucket"]), message["action"])
            )
        return JsonResponse(exchange.answer(asking, message))
    except ControlError as error:
        return problem(409, error)
    except (KeyError, RecursionError, TypeError, ValueError) as error:
        return refuse(400, "MalformedRequest", f"The request is invalid: {error}.")


@signed()
@require_POST
def node(request: HttpRequest) -> HttpResponse:
    name = request.peer_body.decode(errors="replace")  # type: ignore[attr-defined]
    buckets = reports.of_node(name) if name in exchange.partners() else []
    return JsonResponse({"buckets": [asdict(one) for one in buckets]})
