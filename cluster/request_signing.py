"""Signatures of node-to-node requests; both ends live here so that they cannot drift apart.

HMAC-SHA256 over method, target, body hash, time, nonce, sender and cluster, each on its own line.
The key is derived from the shared secret *and the sender's name*, so a signature names its sender.
A receiver refuses a request that is older than `WINDOW_SECONDS` or whose nonce it has seen.
"""

import hashlib
import hmac
import mmap
import os
from collections.abc import Mapping
from dataclasses import dataclass

from cluster.core.diagnoses import SignatureFault
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.errors import SignatureError
from rs3gw.common.shared_state import ProcessLock

WINDOW_SECONDS = 300
NONCES_MAX = 2**18
UNSIGNED_BODY = "UNSIGNED"
HEADER_NODE = "X-Rs3gw-Node"
HEADER_SCOPE = "X-Rs3gw-Cluster"
HEADER_TIME = "X-Rs3gw-Time"
HEADER_NONCE = "X-Rs3gw-Nonce"
HEADER_BODY = "X-Rs3gw-Body"
HEADER_SIGNATURE = "X-Rs3gw-Signature"
HEADER_ACTOR = "X-Rs3gw-Actor"
HEADER_EPOCH = "X-Rs3gw-Epoch"
HEADER_PROOF = "X-Rs3gw-Proof"
HEADERS = (
    HEADER_NODE,
    HEADER_SCOPE,
    HEADER_TIME,
    HEADER_NONCE,
    HEADER_BODY,
    HEADER_SIGNATURE,
)
WRITER_HEADERS = (HEADER_ACTOR, HEADER_EPOCH, HEADER_PROOF)


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerRequest:
    """The signed fields of a request.

    Attributes:
        method: Upper-case HTTP method.
        target: Path and query exactly as sent.
        body_sha256: Lower-case hex of the body's hash, or `UNSIGNED` for a body that is itself
            named by its hash in the target and verified against that.
        node_id: Name of the sender.
        scope: Cluster id, or `pair:<name>` for a request of a paired region.
        unix_seconds: Sender's wall clock.
        nonce: Random text, used once.
        actor: Writer id of the sender's data directory; 0 when it does not say.
        epoch: Membership epoch that the sender knows.
    """

    method: str
    target: str
    body_sha256: str
    node_id: str
    scope: str
    unix_seconds: int
    nonce: str
    actor: int = 0
    epoch: int = 0

    def text(self) -> bytes:
        """Return the lines that the signature covers."""
        lines = (
            "rs3gw-hmac-sha256-v1",
            self.method,
            self.target,
            self.body_sha256,
            self.node_id,
            self.scope,
            str(self.unix_seconds),
            self.nonce,
        )
        return "\n".join(lines).encode()


def sign(request: PeerRequest, secret: str) -> dict[str, str]:
    """Return the headers that prove `request` to a holder of `secret`."""
    headers = {
        HEADER_NODE: request.node_id,
        HEADER_SCOPE: request.scope,
        HEADER_TIME: str(request.unix_seconds),
        HEADER_NONCE: request.nonce,
        HEADER_BODY: request.body_sha256,
        HEADER_SIGNATURE: _signature(request, secret),
    }
    if request.actor:
        headers[HEADER_ACTOR] = str(request.actor)
        headers[HEADER_EPOCH] = str(request.epoch)
        headers[HEADER_PROOF] = _writer_signature(request, headers[HEADER_SIGNATURE], secret)
    return headers


class BadSignature(SignatureError):
    """A refused signature, with the facts from which its sender words its own advice."""

    def __init__(self, message: str, fault: SignatureFault, **more: int) -> None:
        super().__init__(message)
        self.facts = {"fault": fault, **more}


def verify(
    *, method: str, target: str, headers: Mapping[str, str], secret: str, now: float
) -> PeerRequest:
    """Return the proven request; the caller still compares the body's hash and the nonce.

    Args:
        target: Path and query as received.
        headers: The six headers by their names in `HEADERS`.
        secret: The secret shared with the claimed scope.
        now: Wall-clock seconds of the receiver.

    Raises:
        SignatureError: A header is missing, the time is outside the window, or the
            signature is wrong.
    """
    if not secret:
        raise BadSignature("This node has no secret for that cluster.", SignatureFault.KEY)
    if not all(map(headers.get, HEADERS)):
        raise BadSignature("The request carries no node signature.", SignatureFault.CHANGED)
    try:
        unix_seconds = int(headers[HEADER_TIME])
    except ValueError:
        raise SignatureError("The request's time is not a number.") from None
    actor, epoch = _writer_id_and_epoch(headers)
    request = PeerRequest(
        method=method,
        target=target,
        body_sha256=headers[HEADER_BODY],
        node_id=headers[HEADER_NODE],
        scope=headers[HEADER_SCOPE],
        unix_seconds=unix_seconds,
        nonce=headers[HEADER_NONCE],
        actor=actor,
        epoch=epoch,
    )
    if not _constant_time_equal(_signature(request, secret), headers[HEADER_SIGNATURE]):
        raise BadSignature("The request's signature does not match.", SignatureFault.KEY)
    if abs(now - unix_seconds) > WINDOW_SECONDS:
        ahead = round(unix_seconds - now)
        message = f"The sender's clock is {ahead:+} s off."
        raise BadSignature(message, SignatureFault.CLOCK, ahead_seconds=ahead)
    if headers.get(HEADER_ACTOR):
        wanted = _writer_signature(request, headers[HEADER_SIGNATURE], secret)
        if not _constant_time_equal(wanted, headers.get(HEADER_PROOF, "")):
            raise SignatureError("The request's writer id or epoch is not what was signed.")
    return request


def _writer_id_and_epoch(headers: Mapping[str, str]) -> tuple[int, int]:
    if not headers.get(HEADER_ACTOR):
        return 0, 0
    try:
        return int(headers[HEADER_ACTOR]), int(headers.get(HEADER_EPOCH, "0"))
    except ValueError:
        raise SignatureError("The request's writer id or epoch is not a number.") from None


def body_sha256(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def _constant_time_equal(wanted: str, given: str) -> bool:
    # Texts with other characters than ASCII cannot be compared in constant time, bytes can.
    return hmac.compare_digest(wanted.encode(), given.encode(errors="replace"))


def _signature(request: PeerRequest, secret: str) -> str:
    key = derive_key(secret, f"peer/{request.node_id}")
    return hmac.digest(key, request.text(), "sha256").hex()


def _writer_signature(request: PeerRequest, signature: str, secret: str) -> str:
    key = derive_key(secret, f"peer/{request.node_id}")
    text = f"rs3gw-writer-v1\n{signature}\n{request.actor}\n{request.epoch}"
    return hmac.digest(key, text.encode(), "sha256").hex()


class NonceCache:
    """The latest nonces, so that a recorded request cannot be sent again.

    Processes that are forked later share it. A nonce's hash picks one of many small rings, in which
    it replaces the oldest. So about `NONCES_MAX` are kept; that bounds the memory, and is safe
    because every node-to-node request is idempotent.
    """

    _RINGS = 512
    _HASH_BYTES = 8
    _RING_BYTES = NONCES_MAX // _RINGS * _HASH_BYTES

    def __init__(self) -> None:
        self._hashes = mmap.mmap(-1, self._RINGS * self._RING_BYTES)
        self._next_offsets = memoryview(mmap.mmap(-1, self._RINGS * 2)).cast("H")
        self._key = os.urandom(16)
        self._lock = ProcessLock()

    def use(self, nonce: str) -> bool:
        """Remember a nonce; return False when it was used before."""
        digest = hashlib.blake2s(nonce.encode(), key=self._key).digest()
        ring, short = int.from_bytes(digest[-2:]) % self._RINGS, digest[: self._HASH_BYTES]
        start = ring * self._RING_BYTES
        with self._lock:
            if self._hashes.find(short, start, start + self._RING_BYTES) >= 0:
                return False
            offset = self._next_offsets[ring]
            self._hashes[start + offset : start + offset + self._HASH_BYTES] = short
            self._next_offsets[ring] = (offset + self._HASH_BYTES) % self._RING_BYTES
            return True
