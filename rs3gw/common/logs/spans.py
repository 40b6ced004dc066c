"""Spans for OpenTelemetry, under the ids that the log has too.

A span is made when its work is over, so no context has to be passed along. Unless
`OTEL_EXPORTER_OTLP_ENDPOINT` is set, nothing of OpenTelemetry is imported.
"""

import json
import logging
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Literal, Protocol

from django.utils.module_loading import import_string

from rs3gw.common.logs import request_ids

logger = logging.getLogger(__name__)
ENDPOINTS = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")


@dataclass(frozen=True, slots=True, kw_only=True)
class SpanData:
    """The data of one span.

    Attributes:
        kind: `server` for an incoming request, `client` for a call to another node.
        started: When it began, by `clock.monotonic`.
        trace_id: 32 hexadecimal digits.
        span_id: 16 of them; "" for new ones.
        parent_id: 16 of them, of the work that it is a part of; "" for none.
        links: Trace and span ids of other work that it is about.
        attributes: Values that are None, empty or 0 are left out.
    """

    name: str
    kind: Literal["server", "client"]
    started: float
    trace_id: str
    span_id: str = ""
    parent_id: str = ""
    links: Sequence[tuple[str, str]] = ()
    has_failed: bool = False
    attributes: Mapping[str, Any] = field(default_factory=dict)


class Exporter(Protocol):
    def export(self, work: SpanData) -> None:
        """Queue a span without waiting."""


@lru_cache(maxsize=1)
def exporter() -> Exporter | None:
    """Return the exporter of this process; None if tracing is off."""
    if not any(os.environ.get(name) for name in ENDPOINTS):
        return None
    try:
        made: Exporter = import_string("rs3gw.common.logs.otlp.OtlpExporter")()
    except ImportError as error:
        logger.warning(
            "%s is set, but no spans are sent: %s. Install opentelemetry-sdk and "
            "opentelemetry-exporter-otlp-proto-http.",
            ENDPOINTS[0],
            error,
        )
        return None
    return made


def export_request(name: str, status: int, started: float, known: Mapping[str, Any]) -> None:
    """Send the span of the current request, which began at `started` by `clock.monotonic`."""
    sink, ids = exporter(), request_ids.current()
    if sink is None or ids is None:
        return
    sink.export(
        SpanData(
            name=name,
            kind="server",
            started=started,
            trace_id=ids.trace_id,
            span_id=ids.request_id,
            parent_id=ids.parent_id,
            has_failed=status >= 500,
            attributes={"http.response.status_code": status, **_prefixed_attributes(known)},
        )
    )


def export_batch(
    name: str, event_ids: Sequence[str], started: float, known: Mapping[str, Any]
) -> None:
    """Send the span of a batch, with links to the requests that wrote its events.

    `known` has the fields of its log line; for a received batch these include `sender`.
    """
    sink, ids = exporter(), request_ids.current()
    if sink is None or ids is None:
        return
    is_received = "sender" in known
    traces = {
        request_ids.request_id_of_event(one): request_ids.trace_id_of_event(one)
        for one in event_ids
    }
    sink.export(
        SpanData(
            name=name,
            kind="server" if is_received else "client",
            started=started,
            trace_id=ids.trace_id,
            span_id="" if is_received else ids.request_id,
            parent_id=ids.request_id if is_received else "",
            links=[(trace_id, request) for request, trace_id in traces.items() if trace_id],
            attributes=_prefixed_attributes({"count": len(event_ids), **known}),
        )
    )


def _prefixed_attributes(known: Mapping[str, Any]) -> dict[str, Any]:
    return {
        f"rs3gw.{name}": json.dumps(value) if isinstance(value, dict) else value
        for name, value in known.items()
    }
