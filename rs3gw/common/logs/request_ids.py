"""The ids of the current request, which connect the logs of all nodes.

A request has an id of 16 digits and belongs to a trace, whose id the client may choose
(https://www.w3.org/TR/trace-context/). Nodes pass both on. The id of an event ends with the id of
its request, so rows and the wire format need no further field.
"""

import random
import re
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import partial

from rs3gw.common import clock

HEADER = "traceparent"
ENVIRON_KEY = "HTTP_TRACEPARENT"
REQUEST_DIGITS = 16
_VERSION_BITS, _RANDOM_BITS = 0x7000_8000_000000000000, 0x0FFF_3FFF_FFFFFFFFFFFF
_TRACE_PARENT = re.compile(r"00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f]{2}")
_REQUEST = re.compile(r"[0-9A-Fa-f]{16}")
_TRACE = re.compile(r"[0-9a-f]{12}7[0-9a-f]{19}")


@dataclass(slots=True)
class RequestIds:
    """The ids of a request or task.

    Attributes:
        request_id: 16 upper-case hexadecimal digits, chosen by a node.
        trace_id: 32 lower-case ones, perhaps chosen by a client: several requests may share it.
        task: Name of the background task, "" for a request.
        parent_id: The client's span id; "" if it sent none.
        written: The newest sequence number that the request has written, by writer id. The client
            gets it as a session token.
    """

    request_id: str
    trace_id: str
    task: str = ""
    parent_id: str = ""
    written: dict[int, int] = field(default_factory=dict)


_current: ContextVar[RequestIds | None] = ContextVar("request_ids", default=None)
# Returns the current ids; None outside of requests and tasks.
current = _current.get
end = partial(_current.set, None)


def begin(trace_parent: str = "", *, task: str = "") -> RequestIds:
    """Start a request or a background `task`; a valid `traceparent` header continues its trace."""
    own = _uuid7()
    given = _TRACE_PARENT.fullmatch(trace_parent) if trace_parent else None
    request_id = own[-REQUEST_DIGITS:].upper()
    made = RequestIds(request_id, own, task)
    if given:
        made = RequestIds(request_id, given[1], task, given[2])
    _current.set(made)
    return made


def resume(trace_parent: str) -> None:
    """Continue the request of another node; the caller has authenticated that node."""
    given = _TRACE_PARENT.fullmatch(trace_parent)
    if given:
        _current.set(RequestIds(given[2].upper(), given[1]))


def begin_batch() -> None:
    """Give the next batch its own request id within the current trace."""
    found = current()
    made = begin()
    if found is not None:
        _current.set(replace(found, request_id=made.request_id))


def record_write(actor: int, seq: int) -> None:
    """Add a change to the session token of the current request."""
    if (found := current()) is not None:
        found.written[actor] = max(seq, found.written.get(actor, 0))


def trace_parent() -> str:
    """Return the `traceparent` header for a call to another node; "" outside of requests."""
    found = current()
    return f"00-{found.trace_id}-{found.request_id.lower()}-01" if found else ""


def new_event_id() -> str:
    """Return the id of an event of this request: a UUID that ends in the request's id."""
    found = current()
    digits = _uuid7() if found is None else found.trace_id
    if found is not None and not digits.endswith(own := found.request_id.lower()):
        # Only half of a client's trace id fits. The version digit of the UUID marks this case.
        digits = f"{digits[:12]}8{digits[13:16]}{own}"
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


def _uuid7() -> str:
    """Return a time-ordered UUID as 32 hexadecimal digits; it is unique, but no secret."""
    bits = int(clock.now() * 1000) << 80 | random.getrandbits(80) & _RANDOM_BITS | _VERSION_BITS
    return bits.to_bytes(16).hex()


def trace_id_of_event(event_id: str) -> str:
    """Return the trace of the request that wrote an event, "" if the id does not hold it."""
    digits = event_id.replace("-", "")
    return digits if _TRACE.fullmatch(digits) else ""


def request_id_of_event(event_id: str) -> str:
    """Return the id of the request that wrote an event."""
    return event_id.replace("-", "")[-REQUEST_DIGITS:].upper()


def event_id_suffix(text: str) -> str:
    """Return the suffix of a request's event ids; "" for an invalid request id."""
    return f"{text[:4]}-{text[4:]}".lower() if _REQUEST.fullmatch(text) else ""
