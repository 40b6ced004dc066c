"""Requests to the nodes of a development cluster, as its admin."""

import requests

from rs3gw.server.devcluster.state import Node, State

TIMEOUT_SECONDS = 60


def call(
    cluster: State, node: Node, method: str, path: str, body: object = None
) -> requests.Response:
    """Call a node's REST API and return its answer.

    It uses a token, cached in `node`: checking a password takes up to a second of processor time,
    and callers poll.

    Raises:
        requests.RequestException: The node does not answer, or answers with an error.
    """
    answer = _send(cluster, node, method, path, body)
    if answer.status_code == requests.codes.unauthorized:
        # There is no token yet, or the node has lost its database.
        _log_in(cluster, node)
        answer = _send(cluster, node, method, path, body)
    answer.raise_for_status()
    return answer


def authority(cluster: State) -> str | bool:
    """Return the `verify` argument of `requests` for this cluster."""
    return cluster.get("ca_file") or True


def _send(cluster: State, node: Node, method: str, path: str, body: object) -> requests.Response:
    token = node.get("token")
    return requests.request(
        method,
        node["s3_url"] + path,
        json=body,
        headers={"Authorization": f"Token {token}"} if token else {},
        timeout=TIMEOUT_SECONDS,
        verify=authority(cluster),
    )


def _log_in(cluster: State, node: Node) -> None:
    body = {
        "username": cluster["admin_user"],
        "password": cluster["admin_password"],
        "name": "devcluster",
        "lifetime_days": 1,
    }
    node["token"] = ""
    answer = _send(cluster, node, "POST", "/api/token/", body)
    answer.raise_for_status()
    node["token"] = answer.json()["token"]
