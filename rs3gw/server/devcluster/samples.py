"""Fills a development cluster with sample buckets, objects, a user and rules, by REST and S3."""

from collections.abc import Iterator, Sequence
from typing import Any

import requests

from rs3gw.common import clock, ids
from rs3gw.server.devcluster.node_requests import call, s3_client
from rs3gw.server.devcluster.state import DevClusterError, Node, State, first_nodes

# The names must differ from those in the manual, whose commands people run on the demo.
DOCUMENTS = "sample-documents"
SENSORS = "sample-sensors"
ORDERS = "sample-orders"
USER = "sample-app"
# Limits the continuous writes even if somebody turns on versioning for their buckets.
QUOTA_BYTES = 2**26
SHARES = ["failover", "users"]
AGREE_SECONDS = 120.0
POLL_SECONDS = 0.5


def create(state: State) -> None:
    """Create the samples. After a failure, a second call completes them."""
    key = {"id": ids.new_access_key_id(), "secret": ids.new_secret_key()}
    key = state.setdefault("sample_key", key)
    main, *others = first_nodes(state)
    buckets: dict[str, Any] = {
        DOCUMENTS: {"history": {"days": 30}},
        SENSORS: {"quota_bytes": QUOTA_BYTES},
    }
    statement = {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::sample-*"}
    configuration = {
        "users": {
            USER: {"account_id": "root", "policies": {"samples": {"Statement": [statement]}}}
        },
        "access_keys": {key["id"]: {"owner": USER, "secret_from_env": "SECRET"}},
        "buckets": buckets,
        "rules": _rules(list(buckets), others[:1]),
    }
    _apply(state, main, configuration)
    for second in others[:1]:
        _offer_shares(state, main, second)
        _offer_shares(state, second, main)
        orders = {ORDERS: {"quota_bytes": QUOTA_BYTES}}
        _apply(state, second, {"buckets": orders, "rules": _rules([ORDERS], [main])})
    s3 = s3_client(state, main, key["id"], key["secret"])
    for name, media_type, text in _documents():
        s3.put_object(Bucket=DOCUMENTS, Key=name, Body=text.encode(), ContentType=media_type)
    s3.delete_object(Bucket=DOCUMENTS, Key="notes/deleted-by-mistake.txt")


def _offer_shares(state: State, node: Node, partner: Node) -> None:
    """Offer to share users and fail-over, and wait until all nodes of both regions know it.

    Only then may the partner make its offer: any node may receive that, and answers with the offer
    that it knows.
    """
    ours = f"/api/regions/{partner['region']}/shares/"
    theirs = f"/api/regions/{node['region']}/shares/"
    questions = {node["region"]: (ours, "shares"), partner["region"]: (theirs, "their_shares")}
    deadline = clock.monotonic() + AGREE_SECONDS

    def pause() -> None:
        if clock.monotonic() > deadline:
            raise DevClusterError(f"{' and '.join(questions)} did not agree in time. Try again.")
        clock.sleep(POLL_SECONDS)

    while call(state, node, "PUT", ours, {"shares": SHARES}).json()["problem"]:
        pause()
    for other in state["nodes"]:
        if other["region"] in questions:
            while _known_offer(state, other, *questions[other["region"]]) != SHARES:
                pause()


def _known_offer(state: State, node: Node, path: str, field: str) -> Any:
    """Return an offer as a node knows it; None while the pairing has not reached that node."""
    try:
        return call(state, node, "GET", path).json()[field]
    except requests.HTTPError as error:
        if error.response.status_code == requests.codes.not_found:
            return None
        raise


def _rules(buckets: Sequence[str], destinations: Sequence[Node]) -> dict[str, Any]:
    return {
        f"{bucket}-to-{node['region']}"[:63]: {"bucket": bucket, "region": node["region"]}
        for bucket in buckets
        for node in destinations
    }


def _apply(state: State, node: Node, configuration: dict[str, Any]) -> None:
    body = {"configuration": configuration, "secrets": {"SECRET": state["sample_key"]["secret"]}}
    call(state, node, "POST", "/api/config/apply/", body)


def _documents() -> Iterator[tuple[str, str, str]]:
    """Yield key, media type and content; a key that repeats gets several versions."""
    welcome = (
        "This bucket keeps its history for 30 days. Open History in the admin to see earlier\n"
        "versions of notes/plan.txt, and to restore notes/deleted-by-mistake.txt.\n"
    )
    yield "welcome.txt", "text/plain", welcome
    steps = ("1. Write to one node.\n", "2. Read from another.\n", "3. Kill a node.\n")
    for count in range(1, len(steps) + 1):
        yield "notes/plan.txt", "text/plain", "".join(steps[:count])
    yield "notes/deleted-by-mistake.txt", "text/plain", "History has brought this file back.\n"
    for quarter in range(1, 5):
        rows = (f"{number},{number * 7919 % 500 + 1}\n" for number in range(quarter * 10_000))
        yield f"reports/quarter-{quarter}.csv", "text/csv", "order,amount\n" + "".join(rows)
