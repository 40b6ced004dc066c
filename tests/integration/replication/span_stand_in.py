"""What a pretended member does with requests for spans of bodies."""

from collections import defaultdict

from cluster.transport import PeerResponse
from rs3gw.bodies.body_endpoints import SPAN_RESULTS, SPANS_PATH
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.body_spans import parse_spans
from rs3gw.bodies.transfers import span_streams


def spans_in(path):
    """Return the spans that a request names; none for another request."""
    _, is_for_spans, names = path.partition(f"{SPANS_PATH}?spans=")
    return parse_spans(names) if is_for_spans else []


def serve(spans, bodies):
    def read(span):
        return [bodies.get(span.sha256, b"")[span.start : span.start + span.length]]

    return span_streams.encode(spans, read, None)


class Receiver:
    def __init__(self):
        self._pieces = defaultdict(dict)

    def take(self, spans, chunks):
        """Return the answer to a request, and the bodies that are complete now."""
        runs = encrypted_streams.decode_each(chunks, [span.name for span in spans], [])
        complete = {}
        for span, frames in zip(spans, runs, strict=True):
            pieces = self._pieces[span.sha256]
            if data := b"".join(frames):
                pieces[span.start] = data
            whole = b"".join(piece for _, piece in sorted(pieces.copy().items()))
            if len(whole) == span.size_bytes:
                complete[span.sha256] = whole
        answer = SPAN_RESULTS.encode({"stored": list(complete), "failed": {}})
        return PeerResponse(200, {}, answer), complete
