"""Streams a body from a paired region while a client waits. Healing stores it later."""

import hashlib
import logging
from collections.abc import Iterable, Iterator, Sequence

from cluster.errors import PeerError, PeerTimeout
from cluster.rpc import recent_failures
from cluster.transport import PeerClient
from replication.regions.lost_bodies.body_sources import nodes_to_try
from rs3gw.bodies import region_bodies
from rs3gw.bodies.body_endpoints import READ_TIMEOUT_SECONDS
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.encrypted_streams import BrokenStream
from rs3gw.bodies.transfers.stream_encoding import link_keys
from rs3gw.storage.errors import BodyLost, BodyMissing

logger = logging.getLogger(__name__)
# Only a whole body has a hash. So many bytes are read besides a range in order to check it.
EXTRA_BYTES_MAX = 4 * 2**20


def read(regions: Sequence[str], span: Span) -> Iterator[bytes]:
    if span.size_bytes - span.length > EXTRA_BYTES_MAX:
        return _Download(span).read(regions)
    whole = span._replace(start=0, length=span.size_bytes)
    return _checked_range(span, _Download(whole).read(regions))


def _checked_range(span: Span, whole: Iterable[bytes]) -> Iterator[bytes]:
    """Yield a span out of its whole body, but the last chunk only if the hash is right."""
    digest, position, held = hashlib.sha256(), 0, b""
    for chunk in whole:
        digest.update(chunk)
        start = span.start - position
        position += len(chunk)
        if piece := chunk[max(0, start) : max(0, start + span.length)]:
            if held:
                yield held
            held = piece
    if position < span.size_bytes:
        return
    if digest.hexdigest() != span.sha256:
        logger.error("another region sent bytes for %s that do not match the hash", span.sha256)
        raise BodyLost
    yield held


class _Download:
    """The rest of a span. If a transfer fails, the next node or region continues it."""

    def __init__(self, span: Span) -> None:
        self._rest = span
        self._answered: set[str] = set()

    def read(self, regions: Sequence[str]) -> Iterator[bytes]:
        for region in regions:
            before = None
            # A node ends a response that is not read for a while, as happens with a slow client.
            while self._rest.length and self._rest != before:
                before = self._rest
                yield from self._read_region(region)
        if self._rest.length and (silent := [r for r in regions if r not in self._answered]):
            raise BodyMissing(
                f"No node of this region can read this object, and {silent[0]} cannot send its "
                "copy now. Retry later."
            )

    def _read_region(self, region: str) -> Iterator[bytes]:
        for client in nodes_to_try(region):
            try:
                yield from self._read_node(region, client)
            except (PeerError, BrokenStream) as error:
                logger.warning("%s does not send the body %s: %s", region, self._rest.sha256, error)
                if isinstance(error, PeerTimeout):
                    recent_failures.record_failure(client.name)
            else:
                self._answered.add(region)
                return

    def _read_node(self, region: str, client: PeerClient) -> Iterator[bytes]:
        name, keys = self._rest.name, list(link_keys(region))
        path = f"{region_bodies.PATH}?spans={name}"
        with client.open_stream(path, timeout_seconds=READ_TIMEOUT_SECONDS) as stream:
            recent_failures.record_response(client.name)
            for chunk in encrypted_streams.decode(stream, about=name, keys=keys, needs_key=True):
                rest, count = self._rest, len(chunk)
                if count > rest.length:
                    raise BrokenStream("a span is longer than the request says")
                if count:
                    self._rest = rest._replace(start=rest.start + count, length=rest.length - count)
                    yield chunk
