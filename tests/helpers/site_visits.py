"""Requests to the application of the S3 port, as a browser sends them to a website."""

from typing import NamedTuple

from django.core import signals
from django.db import close_old_connections
from django.test import RequestFactory

from rs3gw.server.app import s3_port_app


class Visit(NamedTuple):
    status: int
    text: str
    headers: dict


def visit(host, path="/", method="GET", **headers):
    request = RequestFactory().generic(method, path, headers=headers, HTTP_HOST=host, RAW_URI=path)
    head = []
    # As in Django's test client: the test keeps its connection.
    signals.request_started.disconnect(close_old_connections)
    try:
        body = b"".join(s3_port_app()(request.environ, lambda *given: head.extend(given)))
    finally:
        signals.request_started.connect(close_old_connections)
    return Visit(int(head[0][:3]), body.decode(), dict(head[1]))
