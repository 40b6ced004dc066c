"""Starts a node that has a join token but has not joined its cluster yet.

Joining changes the settings, which are read only once. So the process restarts itself
afterwards, with the same process id.
"""

from collections.abc import Callable, Iterable
from typing import Any, NoReturn

from django.conf import settings

from cluster.services import token_join
from rs3gw.common import installation
from rs3gw.server.http import HttpServer, ListenerConfig
from rs3gw.server.tls import Certificate

THREADS = 2


def join(certificate: Certificate | None, report: Callable[[str], object]) -> NoReturn:
    """Join with the token, answer health checks meanwhile, and restart.

    Args:
        certificate: Of the S3 port; None without TLS.
        report: Called with progress messages.

    Raises:
        Rs3gwError: The cluster refuses this node; the message says what to do.
    """
    waiting = _NotReadyApp()

    def show_progress(text: str) -> None:
        waiting.reason = text
        report(text)

    host, _, port = settings.RS3GW_BIND_ADDR.rpartition(":")
    listener = ListenerConfig(
        host=host.strip("[]"),
        port=int(port),
        app=waiting,
        threads=THREADS,
        name="waiting",
        certificate=certificate,
    )
    server = HttpServer([listener])
    server.start()
    try:
        seeds = settings.RS3GW_CLUSTER_SEED_NODES
        token_join.join_with_token(settings.RS3GW_JOIN_TOKEN, seeds, report=show_progress)
    finally:
        server.stop(0)
    installation.restart_process()


class _NotReadyApp:
    """The WSGI application during the join: live, but not ready."""

    reason = "waiting to join the cluster"

    def __call__(self, environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        is_live = environ["PATH_INFO"] in ("/healthz/live", "/healthz/processes")
        body = b"ok" if is_live else self.reason.encode()
        headers = [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))]
        if not is_live:
            headers.append(("Retry-After", "5"))
        start_response("200 OK" if is_live else "503 Service Unavailable", headers)
        return [body]
