"""Spans use the ids of the log, and are created only if a collector is configured."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from rs3gw.common import clock, identity
from rs3gw.common.logs import request_ids, spans

CLIENT = "00f067aa0ba902b7"
PARENT = f"00-4bf92f3577b34da6a3ce929d0e0e4736-{CLIENT}-01"


@pytest.fixture(autouse=True)
def _fresh(monkeypatch):
    for name in spans.ENDPOINTS:
        monkeypatch.delenv(name, raising=False)
    spans.exporter.cache_clear()
    request_ids.end()
    yield
    spans.exporter.cache_clear()
    request_ids.end()


@pytest.fixture
def collector():
    """Return a server that takes spans, with the bodies that it got."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_):
            pass

    bodies = []
    server = HTTPServer(("127.0.0.1", 0), Handler)
    server.bodies = bodies
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    yield server
    server.shutdown()
    server.server_close()


def test_tracing_sdk_is_not_imported_without_collector(monkeypatch):
    monkeypatch.setattr(spans, "import_string", pytest.fail)
    request_ids.begin()
    spans.export_request("S3 PutObject", 200, clock.monotonic(), {})
    assert spans.exporter() is None


def test_missing_opentelemetry_sdk_logs_install_hint(monkeypatch, caplog):
    def missing(_):
        raise ImportError("No module named 'opentelemetry'")

    monkeypatch.setenv(spans.ENDPOINTS[0], "http://127.0.0.1:1")
    monkeypatch.setattr(spans, "import_string", missing)
    assert spans.exporter() is None
    assert "Install opentelemetry-sdk" in caplog.text


def test_collector_receives_request_delivery_and_apply_spans(monkeypatch, collector):
    monkeypatch.setenv(spans.ENDPOINTS[0], f"http://127.0.0.1:{collector.server_port}")
    identity.ensure()
    started = clock.monotonic() - 1.5

    request = request_ids.begin()
    event_id = request_ids.new_event_id()
    spans.export_request("S3 PutObject", 503, started, {"key": "a", "error": ""})
    batch = request_ids.begin()
    told = request_ids.trace_parent()
    spans.export_batch("changes delivered", [event_id], started, {"destination": "node-2"})
    request_ids.begin()
    request_ids.resume(told)
    known = {"sender": "node-1", "outcomes": {"applied": 1}}
    spans.export_batch("changes arrived", [event_id], started, known)
    request_ids.begin(PARENT)
    spans.export_request("S3 GetObject", 200, started, {})
    spans.exporter().provider.shutdown()

    taken = [ExportTraceServiceRequest.FromString(body) for body in collector.bodies]
    (resource,) = [resource for one in taken for resource in one.resource_spans]
    put, sent, arrived, get = resource.scope_spans[0].spans
    assert (put.trace_id.hex(), put.span_id.hex().upper()) == (request.trace_id, request.request_id)
    assert put.parent_span_id == b"" and put.status.code == put.status.STATUS_CODE_ERROR
    assert [attribute.key for attribute in put.attributes] == [
        "http.response.status_code",
        "rs3gw.key",
    ]
    assert 1.4 < (put.end_time_unix_nano - put.start_time_unix_nano) / 1e9 < 60
    assert sent.span_id.hex().upper() == batch.request_id
    assert (arrived.trace_id, arrived.parent_span_id) == (sent.trace_id, sent.span_id)
    for one in (sent, arrived):
        assert [link.span_id for link in one.links] == [put.span_id]
        assert [link.trace_id for link in one.links] == [put.trace_id]
    assert get.parent_span_id.hex() == CLIENT
