"""Sends spans to a collector by OTLP; the variables of OpenTelemetry's SDK configure it."""

import os
import re
import secrets
import threading

from django.conf import settings
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.id_generator import IdGenerator

from rs3gw.common import clock, identity, trusted_authorities
from rs3gw.common.logs.spans import SpanData
from rs3gw.common.trusting_session import session_with_extra_cas

# A large batch links to only some of its requests.
LINKS_MAX = 32
SPAN_BYTES = 8


class _PresetIdGenerator(IdGenerator):
    """Gives spans the same ids as the log."""

    def __init__(self) -> None:
        self._next = threading.local()

    def set_next_ids(self, trace_id: str, span_id: str) -> None:
        """Set the ids of this thread's next span."""
        self._next.trace_id = int(trace_id, 16)
        self._next.span_id = int(span_id or secrets.token_hex(SPAN_BYTES), 16)

    def generate_trace_id(self) -> int:
        found: int = self._next.trace_id
        return found

    def generate_span_id(self) -> int:
        found: int = self._next.span_id
        return found


class OtlpExporter:
    def __init__(self) -> None:
        self._ids = _PresetIdGenerator()
        node = {
            "service.name": "rs3gw",
            "service.instance.id": identity.load().node_id,
            "cloud.region": str(settings.RS3GW_REGION),
        }
        # OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take the place of ours.
        resource = Resource.create(node).merge(OTELResourceDetector().detect())
        self.provider = TracerProvider(id_generator=self._ids, resource=resource)
        self.provider.add_span_processor(BatchSpanProcessor(_span_exporter()))
        self._tracer = self.provider.get_tracer("rs3gw")

    def export(self, work: SpanData) -> None:
        """Queue a span; a thread of the SDK sends it."""
        self._ids.set_next_ids(work.trace_id, work.span_id)
        end_ns = int(clock.now() * 1e9)
        parent = trace.NonRecordingSpan(_context(work.trace_id, work.parent_id or "0"))
        span = self._tracer.start_span(
            work.name,
            context=trace.set_span_in_context(parent),
            kind=trace.SpanKind[work.kind.upper()],
            attributes={name: value for name, value in work.attributes.items() if value},
            links=[trace.Link(_context(*link)) for link in work.links[:LINKS_MAX]],
            start_time=end_ns - int((clock.monotonic() - work.started) * 1e9),
        )
        if work.has_failed:
            span.set_status(trace.StatusCode.ERROR)
        span.end(end_ns)


def _span_exporter() -> OTLPSpanExporter:
    # A credential provider brings its own session.
    has_provider = any(re.fullmatch(r"OTEL_\w+_CREDENTIAL_PROVIDER", name) for name in os.environ)
    is_changed = trusted_authorities.has_extra_cas() and not has_provider
    return OTLPSpanExporter(session=session_with_extra_cas() if is_changed else None)


def _context(trace_id: str, span_id: str) -> trace.SpanContext:
    return trace.SpanContext(
        int(trace_id, 16),
        int(span_id, 16),
        is_remote=True,
        trace_flags=trace.TraceFlags(trace.TraceFlags.SAMPLED),
    )
