"""Turns the exceptions of sockets, TLS and HTTP into errors that name their cause."""

import socket
import ssl
from http.client import BadStatusLine

from cluster import cluster_port, member_sockets
from cluster.connections import AddressRefused, TlsMissing
from cluster.core import diagnoses
from cluster.core.diagnoses import Cause, Diagnosis, Link
from cluster.errors import ConnectionLost, PeerTimeout, PeerUnreachable
from rs3gw.common.errors import SettingError

_CLOSED = (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)


def unreachable(address: str, error: Exception, link: Link) -> PeerUnreachable:
    """Return the exception to raise for a failed connection, with its cause and advice."""
    kind = PeerTimeout if isinstance(error, TimeoutError) else PeerUnreachable
    if member_sockets.is_lost(error):
        kind = ConnectionLost
    return kind.at(address, _tls_failure(error, link) or _network_failure(address, error, link))


def _tls_failure(error: Exception, link: Link) -> Diagnosis | None:
    if isinstance(error, ssl.SSLCertVerificationError):
        return diagnoses.of_certificate(error.verify_code, error.verify_message, link)
    if isinstance(error, ssl.SSLError) and not isinstance(error, _CLOSED):
        return diagnoses.of_handshake(getattr(error, "reason", "") or "", link)
    if isinstance(error, SettingError):
        return Diagnosis(Cause.TLS, "cannot be called with this node's TLS files", error.message)
    return diagnoses.AUTO_TLS_MISSING if isinstance(error, TlsMissing) else None


def _network_failure(address: str, error: Exception, link: Link) -> Diagnosis:
    """Explain a connection failure that has nothing to do with TLS."""
    if isinstance(error, socket.gaierror):
        return diagnoses.UNKNOWN_HOST
    if isinstance(error, AddressRefused):
        advice = "RS3GW_LOCAL_TARGETS can allow it."
        return Diagnosis(Cause.NETWORK, f"is not allowed: {error}", advice)
    if isinstance(error, _CLOSED):
        return diagnoses.no_answer("it closed the connection")
    if isinstance(error, ConnectionRefusedError):
        if link in (Link.NEW_NODE, Link.NEW_REGION):
            return diagnoses.refused_token_address(address)
        return diagnoses.refused_connection(_own_problem() if link is Link.MEMBER else "")
    if isinstance(error, TimeoutError):
        return diagnoses.no_answer("timed out")
    if type(error) is BadStatusLine:
        return diagnoses.OTHER_SERVER
    return diagnoses.no_answer(getattr(error, "strerror", "") or str(error) or repr(error))


def _own_problem() -> str:
    """Return a problem and its advice if this node listens only on loopback; else ""."""
    listening = cluster_port.known_listening()
    if listening is None or not listening.loopback_problem():
        return ""
    return f"{listening.loopback_problem()} {listening.advice()}"
