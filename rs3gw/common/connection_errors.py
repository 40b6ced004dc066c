"""Describes why a connection to another server failed."""

import errno
import os
import re
import socket
import ssl
from collections.abc import Iterator
from http.client import BadStatusLine, IncompleteRead, LineTooLong

from rs3gw.common import trusted_authorities
from rs3gw.common.errors import Rs3gwError

TEXT_CHARS_MAX = 300
CAUSES_MAX = 12
# OpenSSL's codes for a certificate whose issuer is unknown.
_UNKNOWN_ISSUER = frozenset({2, 18, 19, 20, 21})
_CLOSED = "the server closed the connection"
_REASONS: tuple[tuple[type[BaseException] | tuple[type[BaseException], ...], str], ...] = (
    ((ssl.SSLEOFError, ssl.SSLZeroReturnError), _CLOSED),
    (socket.gaierror, "its name does not resolve to an address"),
    (TimeoutError, "the server did not answer in time"),
    (ConnectionRefusedError, "the connection was refused"),
    ((ConnectionError, IncompleteRead, EOFError), _CLOSED),
    ((BadStatusLine, LineTooLong), "the answer is not HTTP"),
)


def failure_reason(error: BaseException) -> str:
    """Return the reason as a clause without a full stop, whichever library wrapped the error."""
    if isinstance(error, Rs3gwError):
        return error.message.rstrip(".")
    causes = list(_causes(error))
    for describe in (_certificate_reason, _known_reason):
        if reason := next(filter(None, map(describe, causes)), ""):
            return reason
    words = [one for one in error.args if isinstance(one, str | bytes)]
    is_tuple = len(error.args) > 1 and str(error) == str(error.args)
    is_bytes = any(isinstance(one, bytes) for one in words)
    text = " ".join(map(printable, words)) if is_tuple or is_bytes else printable(str(error))
    # Some libraries quote a server's bytes as Python writes them.
    return re.sub(r"\bb(['\"])(.*?)\1", r"“\2”", text) or "the server gave an unexpected answer"


def failure_sentence(error: BaseException) -> str:
    """Return the reason as a full sentence."""
    reason = failure_reason(error)
    is_plain_word = reason.partition(" ")[0].isalpha()
    return f"{reason[0].upper()}{reason[1:]}." if is_plain_word else f"{reason}."


def printable(text: str | bytes) -> str:
    """Return text from a server as one short line."""
    line = " ".join((text.decode(errors="replace") if isinstance(text, bytes) else text).split())
    return "".join(filter(str.isprintable, line[:TEXT_CHARS_MAX])).rstrip(".")


def _causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an error and those that it wraps, outermost first."""
    found = [error]
    for one in found:
        yield one
        wrapped = [one.__cause__, getattr(one, "reason", None), *one.args]
        if isinstance(named := vars(one).get("kwargs"), dict):  # As botocore wraps them.
            wrapped += named.values()
        wrapped += [] if one.__suppress_context__ else [one.__context__]
        new = [each for each in wrapped if isinstance(each, BaseException) and each not in found]
        found += new[: CAUSES_MAX - len(found)]


def _certificate_reason(error: BaseException) -> str:
    if not isinstance(error, ssl.SSLCertVerificationError):
        return ""
    detail = printable(getattr(error, "verify_message", "") or "it is not valid")
    if getattr(error, "verify_code", 0) in _UNKNOWN_ISSUER:
        return (
            "the certificate is from an unknown authority. To trust a private authority, add it "
            f"to the file of {trusted_authorities.SETTING}"
        )
    return f"the certificate is not accepted ({detail})"


def _known_reason(error: BaseException) -> str:
    for kinds, reason in _REASONS:
        if isinstance(error, kinds):
            return reason
    if isinstance(error, ssl.SSLError):
        detail = (getattr(error, "reason", "") or "no reason given").lower().replace("_", " ")
        return f"TLS failed ({detail}). Check that this port uses TLS"
    if isinstance(error, OSError) and error.errno and error.errno in errno.errorcode:
        return os.strerror(error.errno).lower()
    return ""
