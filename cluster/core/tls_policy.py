"""Decides when nodes may still talk without TLS.

A region insists on TLS once all its members have `auto`. So it can be turned on node by node, and
one member with `auto-optional` opens the way back.
"""

from collections.abc import Collection
from enum import Enum, StrEnum, auto


class TlsMode(StrEnum):
    OFF = "off"
    OPTIONAL = "optional"
    REQUIRE = "require"
    AUTO = "auto"
    AUTO_OPTIONAL = "auto-optional"

    @property
    def is_automatic(self) -> bool:
        """Whether the node issues its own certificate."""
        return self in {TlsMode.AUTO, TlsMode.AUTO_OPTIONAL}


class Plain(Enum):
    """Whether a peer that does not speak TLS is called without it."""

    ALLOWED = auto()
    # The peer must prove, with the shared secret, that it is really meant to run without TLS.
    IF_PROVEN = auto()
    NEVER = auto()


def enforced_mode(own: str, peers: Collection[str]) -> str:
    """Return the mode with which all members insist on TLS; "" if they do not."""
    is_strict = own in {TlsMode.AUTO, TlsMode.REQUIRE}
    return own if is_strict and all(mode == own for mode in peers) else ""


def plain_to_members(own: str, peers: Collection[str]) -> Plain:
    """A node that knows no other member may be about to join a region without TLS."""
    if not enforced_mode(own, peers):
        return Plain.ALLOWED
    return Plain.NEVER if peers else Plain.IF_PROVEN
