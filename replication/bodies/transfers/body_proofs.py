"""Proves to a paired region that this one has a body, so that the body need not be sent.

A proof is an HMAC of all the body's bytes. It cannot be derived from the body's hash, and it names
the region that gives it, so it is of no use to another region.
"""

import hashlib
import hmac
import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from django.conf import settings

from cluster.errors import PeerRefused
from cluster.rpc import call
from cluster.transport import PeerClient
from replication.bodies import body_reads
from replication.bodies.body_endpoints import PROVE_BODIES, BodyProof
from replication.bodies.errors import TransferInterrupted
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMissing, BodyStoreDown

logger = logging.getLogger(__name__)
# The bodies of one request, which its receiver reads in one thread within a few seconds. A larger
# body gets a request of its own.
REQUEST_BODIES_MAX = 100
REQUEST_BYTES_MAX = 256 * 2**20


def prove(client: PeerClient, bodies: Sequence[Body], must_end: Callable[[], bool]) -> set[str]:
    """Give a region the proofs of some bodies, and return the hashes of those that it accepts.

    Raises:
        PeerUnreachable: The region does not answer.
        TransferInterrupted: `must_end` said so between two requests. The region keeps the proofs.
    """
    accepted, waiting = set[str](), deque(bodies)
    while waiting:
        group = _take_request(waiting)
        proofs = [
            BodyProof(body=body, proof=proof)
            for body in group
            if (proof := compute(settings.RS3GW_REGION, body, on_chunk=must_end))
        ]
        seconds = PROVE_BODIES.timeout_seconds + _total_bytes(group) / BYTES_PER_SECOND_MIN
        try:
            hashes: list[str] = call(client, PROVE_BODIES, proofs, timeout_seconds=seconds)
            accepted.update(hashes)
        except PeerRefused as error:
            logger.info("%s takes no proofs, and gets the bodies: %s", client.name, error)
            break
        if waiting and must_end():
            raise TransferInterrupted
    return accepted


def compute(region: str, body: Body, on_chunk: Callable[[], object] = lambda: None) -> str:
    """Return a region's proof of a body from the copy in this region; "" if that is unreadable.

    Args:
        on_chunk: Called after each chunk, so that a caller can keep its lease during a long read.
    """
    sha256, size_bytes = body
    digest = hmac.new(f"rs3gw body proof {region}".encode(), digestmod="sha256")
    with suppress(BodyMissing, BodyStoreDown):
        chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes, asks_regions=False)
        # A size that is too small must not turn the first bytes into a proof of the whole body.
        content = hashlib.sha256()
        for chunk in chunks:
            digest.update(chunk)
            content.update(chunk)
            on_chunk()
        if content.hexdigest() == sha256:
            return digest.hexdigest()
    return ""


def _take_request(waiting: deque[Body]) -> list[Body]:
    """Remove and return the bodies of the next request; there is at least one."""
    group = [waiting.popleft()]
    while waiting and len(group) < REQUEST_BODIES_MAX:
        if _total_bytes([*group, waiting[0]]) > REQUEST_BYTES_MAX:
            break
        group.append(waiting.popleft())
    return group


def _total_bytes(bodies: Iterable[Body]) -> int:
    return sum(size_bytes for _, size_bytes in bodies)
