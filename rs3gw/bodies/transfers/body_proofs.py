"""Proves to another region that this region has an object's bytes, so that they need not be sent.

Regions are clusters that replicate objects to each other. The bytes of an object are its *body*,
and a `Body` names one by the pair of its SHA-256 and its size. The receiving region may already
store the body of a replicated object. But a sender that merely knows the hash must not get the use
of that body. So the receiver asks for either the bytes or a proof that the sender has them.

A proof is an HMAC of all the body's bytes, and cannot be derived from the body's hash. The HMAC's
key is no secret. It contains the name of the sending region, so that the proof is of no use to
another region.

On the sender, `body_offers` calls `prove`. The receiver calls `compute` on its own copy of the
body, and compares the two proofs.
"""

import hashlib
import hmac
import logging
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from django.conf import settings

from cluster.errors import PeerError, PeerRefused
from cluster.rpc import call
from cluster.transport import PeerClient
from rs3gw.bodies import body_reads
from rs3gw.bodies.body_endpoints import PROVE_BODIES, BodyProof
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import process_state, stopping
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMissing, BodyStoreDown

logger = logging.getLogger(__name__)
# How many bodies, and how many bytes of bodies, one request may prove. The receiver reads them all
# in one thread, which should take only a few seconds. A larger body gets a request of its own.
REQUEST_BODIES_MAX = 100
REQUEST_BYTES_MAX = 256 * 2**20
# How many failed proofs a process remembers. That covers two objects with the most parts that S3
# allows, in a few megabytes.
FAILURES_MAX = 20_000
# The receiver's address and the body's hash for each proof that has failed, the oldest first. The
# dictionary serves as an ordered set. `resettable` returns the same dictionary, and registers it to
# be emptied when the state of the process is reset.
_failures: OrderedDict[tuple[str, str], None] = process_state.resettable(OrderedDict())


def prove(client: PeerClient, bodies: Sequence[Body], must_end: Callable[[], bool]) -> set[str]:
    """Send a region the proofs of some bodies, and return the hashes of the bodies that it accepts.

    The caller sends the bytes of the other bodies. Replication gives the caller a limited time, its
    *turn*, and continues unfinished work in a later turn. But a proof cannot be resumed, so a
    request is always finished, even if that outlasts the turn.

    A failed proof is remembered and not tried again. Otherwise each turn might be spent on the same
    failing proof, and the body's bytes would never be sent. If the region refuses a request, all
    remaining proofs count as failed.

    Args:
        client: The connection to the receiving region.
        must_end: Returns whether the turn is over; it is asked between two requests. Each call also
            renews the sender's lease (its time-limited right to send). To keep the lease during a
            long read, it is also called after each chunk, where its result is ignored.

    Raises:
        PeerError: The region does not answer, or its answer is broken.
        TransferInterrupted: `must_end` returned True between two requests, or the process stops.
            The region keeps the proofs that it has accepted.
    """
    accepted = set[str]()
    waiting = deque(
        (sha256, size) for sha256, size in bodies if (client.address, sha256) not in _failures
    )
    while waiting:
        batch = _take_batch(waiting)
        try:
            # `_send_proofs` calls `must_end` only to renew the lease.
            accepted.update(_send_proofs(client, batch, keep_lease=must_end))
        except PeerRefused as error:
            logger.info("%s takes no proofs, and gets the bodies: %s", client.name, error)
            _remember_failures(client, [*batch, *waiting])
            break
        except PeerError:
            _remember_failures(client, batch)
            raise
        rejected = [(sha256, size) for sha256, size in batch if sha256 not in accepted]
        _remember_failures(client, rejected)
        if waiting and must_end():
            raise TransferInterrupted
    return accepted


def _send_proofs(
    client: PeerClient, batch: Sequence[Body], keep_lease: Callable[[], object]
) -> list[str]:
    """Compute and send the proofs of one request; return the hashes that the region accepts.

    A body that cannot be read here gets no proof. The request is sent even if that leaves it empty.
    """

    def on_chunk() -> None:
        keep_lease()
        if stopping.is_stopping():
            raise TransferInterrupted

    proofs = []
    for body in batch:
        proof = compute(settings.RS3GW_REGION, body, on_chunk)
        if proof:
            proofs.append(BodyProof(body=body, proof=proof))
    # The receiver must read all these bodies, so allow the time that a slow disk needs for that.
    seconds = PROVE_BODIES.timeout_seconds + _total_bytes(batch) / BYTES_PER_SECOND_MIN
    accepted: list[str] = call(client, PROVE_BODIES, proofs, timeout_seconds=seconds)
    return accepted


def _remember_failures(client: PeerClient, bodies: Iterable[Body]) -> None:
    """Record that the proofs of some bodies have failed, and forget the oldest failures."""
    for sha256, _ in bodies:
        _failures[client.address, sha256] = None
        if len(_failures) > FAILURES_MAX:
            _failures.popitem(last=False)


def compute(region: str, body: Body, on_chunk: Callable[[], None] = lambda: None) -> str:
    """Compute the proof that `region` gives for a body, from the bytes stored in this region.

    Return "" if the body cannot be read here, or does not match its hash.

    Args:
        region: The name of the sending region.
        on_chunk: Called after each chunk. It can renew a lease, or raise an error to end the read.
    """
    sha256, size_bytes = body
    proof = hmac.new(f"rs3gw body proof {region}".encode(), digestmod="sha256")
    with suppress(BodyMissing, BodyStoreDown):
        # Read the whole body. `asks_regions=False` rules out fetching it from another region.
        chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes, asks_regions=False)
        # Verify the hash too. Otherwise a sender could state too small a size, and prove a body of
        # which it knows only the first bytes.
        content_hash = hashlib.sha256()
        for chunk in chunks:
            proof.update(chunk)
            content_hash.update(chunk)
            on_chunk()
        if content_hash.hexdigest() == sha256:
            return proof.hexdigest()
    return ""


def _take_batch(waiting: deque[Body]) -> list[Body]:
    """Remove and return the bodies of the next request; there is at least one."""
    batch = [waiting.popleft()]
    while waiting and len(batch) < REQUEST_BODIES_MAX:
        if _total_bytes([*batch, waiting[0]]) > REQUEST_BYTES_MAX:
            break
        batch.append(waiting.popleft())
    return batch


def _total_bytes(bodies: Iterable[Body]) -> int:
    return sum(size_bytes for _, size_bytes in bodies)
