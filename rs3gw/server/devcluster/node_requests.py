"""Requests to the nodes of a development cluster, by REST as its admin and by S3."""

from typing import Any

import requests

from rs3gw.server.devcluster.state import Node, State

TIMEOUT_SECONDS = 60


def call(
    cluster: State, node: Node, method: str, path: str, body: object = None
) -> requests.Response:
    """Call a node's REST API and return its response.

    It uses a token, cached in `node`: checking a password takes up to a second of processor time,
    and callers poll.

    Raises:
        requests.RequestException: The node does not answer, or answers with an error.
    """
    response = _send(cluster, node, method, path, body)
    if response.status_code == requests.codes.unauthorized:
        # There is no token yet, or the node has lost its database.
        _log_in(cluster, node)
        response = _send(cluster, node, method, path, body)
    response.raise_for_status()
    return response


def s3_client(
    cluster: State,
    node: Node,
    access_key: str,
    secret_key: str,
    *,
    timeout_seconds: float = TIMEOUT_SECONDS,
) -> Any:
    """Return an S3 client for a node. It ignores the user's AWS profile, and does not retry."""
    # Only the demo needs them, and they are a third of the start of `devcluster`.
    import botocore.session
    from botocore.config import Config

    session = botocore.session.Session(session_vars={"profile": (None, None, None, None)})
    config = Config(
        retries={"total_max_attempts": 1},
        s3={"addressing_style": "path"},
        proxies={},
        connect_timeout=timeout_seconds,
        read_timeout=timeout_seconds,
    )
    return session.create_client(
        "s3",
        endpoint_url=node["s3_url"],
        region_name=node["region"],
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        verify=tls_verify(cluster),
        config=config,
    )


def tls_verify(cluster: State) -> str | bool:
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
        verify=tls_verify(cluster),
    )


def _log_in(cluster: State, node: Node) -> None:
    body = {
        "username": cluster["admin_user"],
        "password": cluster["admin_password"],
        "name": "devcluster",
        "lifetime_days": 1,
    }
    node["token"] = ""
    response = _send(cluster, node, "POST", "/api/token/", body)
    response.raise_for_status()
    node["token"] = response.json()["token"]
