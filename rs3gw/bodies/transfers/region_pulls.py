"""Fetches bodies from a paired region, within that region's bandwidth limits."""

from collections import deque
from collections.abc import Sequence
from http import HTTPStatus

from cluster.errors import PeerRefused
from rs3gw.bodies import region_bodies
from rs3gw.bodies.body_endpoints import SpanResults
from rs3gw.bodies.core.body_spans import Span, format_spans
from rs3gw.bodies.region_bodies import RegionCopies
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.body_transfers import Paced, Pull
from rs3gw.bodies.transfers.span_streams import FinalForm
from rs3gw.bodies.transfers.stream_encoding import link_keys
from rs3gw.common import clock
from rs3gw.storage.disks.body_locations import Body

RETRY_SECONDS = 0.5
BUSY_SECONDS_MAX = 120.0


class RegionPull(Pull):
    """A transfer that fetches bodies from a paired region, and retries while it is busy."""

    def __init__(self, source: RegionCopies, wanted: Sequence[Body], final: FinalForm) -> None:
        super().__init__(source.client, wanted)
        self._keys, self._final = list(link_keys(source.region)), final

    def _get_spans(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        path = f"{region_bodies.PATH}?spans={format_spans(spans)}&paced=1"
        deadline = clock.monotonic() + BUSY_SECONDS_MAX
        while True:
            try:
                return span_streams.store(spans, paced(self._get(path)), self._keys, self._final)
            except PeerRefused as error:
                if error.status != HTTPStatus.TOO_MANY_REQUESTS or clock.monotonic() > deadline:
                    raise
            # This raises if the job was paused meanwhile.
            deque(paced([b""]), maxlen=0)
            clock.sleep(RETRY_SECONDS)
