"""Ties a server's certificate to the secret that its caller signs with.

Before a caller sends anything else to a certificate that it does not know, it asks for a proof: an
HMAC over its nonce and the certificate that the server has shown on this connection. Whoever sits
between the two shows another certificate, and cannot make the proof for that one.
"""

import hashlib
import hmac
import ssl
from functools import lru_cache

from rs3gw.common import process_state
from rs3gw.common.crypto.secretbox import derive_key

PATH = "/_cluster/tls/proof"
# The WSGI variable with the fingerprint of the server's certificate; missing without TLS.
OWN_FINGERPRINT = "rs3gw.own_fingerprint"
# In place of a fingerprint, for a connection without TLS.
PLAIN = "plain"
PROVEN_MAX = 4096

_proven: set[tuple[str, str]] = process_state.resettable(set())


@process_state.resettable
@lru_cache(maxsize=1)
def client_context() -> ssl.SSLContext:
    """Return a context that takes any certificate; its user must ask for the proof."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    return context


def fingerprint_of(certificate_der: bytes) -> str:
    return hashlib.sha256(certificate_der).hexdigest()


def proof(secret: str, nonce: str, fingerprint: str) -> bytes:
    text = f"rs3gw-tls-proof-v1\n{nonce}\n{fingerprint}"
    return hmac.digest(derive_key(secret, "tls-proof"), text.encode(), "sha256").hex().encode()


def accept(secret: str, nonce: str, fingerprint: str, answer: bytes) -> bool:
    """Return whether an answer is the proof. A certificate then needs no other for this secret."""
    if not hmac.compare_digest(answer, proof(secret, nonce, fingerprint)):
        return False
    if len(_proven) >= PROVEN_MAX:
        _proven.clear()
    if fingerprint != PLAIN:
        _proven.add((secret, fingerprint))
    return True


def is_proven(secret: str, fingerprint: str) -> bool:
    return (secret, fingerprint) in _proven
