"""Regions as values, and the order in which they and their endpoints are tried."""

import hashlib
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from rs3gw.common.typed_addresses import address_problem

_NODE_ADDRESS = re.compile(r"(https?://)?(\[[0-9a-fA-F:.]+\]|[^\s:/,]+):\d{1,5}")


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationRegion:
    """A region that buckets can be replicated to, with the specification's fields.

    `endpoint` is the first of `endpoints`; give either. The lowest `priority` is served first.
    None counts as 1, and leaves the priority of a stored rule as it is.
    """

    id: str
    endpoint: str = ""
    priority: int | None = None
    endpoints: tuple[str, ...] = ()
    kind: str = "rs3gw"

    def __post_init__(self) -> None:
        """Fill in `endpoint` or `endpoints`, whichever was left out."""
        if not self.id or (self.priority is not None and self.priority < 1):
            raise ValueError("a region needs a name and a priority of at least 1")
        endpoints = tuple(self.endpoints) or ((self.endpoint,) if self.endpoint else ())
        if not endpoints:
            raise ValueError(f"region {self.id} needs an endpoint")
        object.__setattr__(self, "endpoints", endpoints)
        object.__setattr__(self, "endpoint", endpoints[0])


def node_address_problem(text: str) -> str:
    """Return why a text cannot be the cluster address of a node; "" if it can."""
    if _NODE_ADDRESS.fullmatch(text):
        return address_problem(text)
    return f"{text} is not an address. Write host:port or http(s)://host:port."


def by_priority(regions: Iterable[ReplicationRegion]) -> list[ReplicationRegion]:
    return sorted(regions, key=lambda region: (region.priority or 1, region.id))


def rendezvous_order(endpoints: Sequence[str], sender: str) -> list[str]:
    """Return the endpoints of a region in the order in which a sender tries them.

    The first one gets everything from this sender and passes it on there, so one copy crosses the
    link. Each sender chooses its own by rendezvous hashing. So the senders use all endpoints, and
    if one fails, only those that had chosen it choose another one.
    """

    def rank(endpoint: str) -> str:
        return hashlib.sha256(f"{sender} {endpoint}".encode()).hexdigest()

    return sorted(endpoints, key=rank)
