"""Decides where the cluster port listens, and says why other nodes may not reach it there."""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Address:
    """A host, without the brackets of IPv6, and a port."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> "Address":
        host, _, port = text.rpartition(":")
        return cls(host.strip("[]"), int(port))

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def is_loopback(host: str) -> bool:
    """Return whether a host always means the caller's own machine. No name is resolved."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def is_wildcard(host: str) -> bool:
    """Return whether a host stands for all addresses of a machine, as 0.0.0.0 does."""
    try:
        return ipaddress.ip_address(host).is_unspecified
    except ValueError:
        return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Listening:
    """Where a node's cluster port listens.

    Attributes:
        advertised: The address that other nodes are told to call.
        bound: The address from the settings. The node does not start without it.
        added: The addresses of this machine that `advertised` stands for, if no bind address is
            set. The node also starts without them.
        is_bind_set: Whether the operator has set a bind address.
    """

    advertised: Address
    bound: Address
    added: Sequence[Address] = ()
    is_bind_set: bool = False

    @property
    def addresses(self) -> list[Address]:
        return [self.bound, *self.added]

    @property
    def is_loopback_only(self) -> bool:
        return all(is_loopback(address.host) for address in self.addresses)

    def loopback_problem(self) -> str:
        """Return a sentence if only loopback is open while another address is advertised."""
        if not self.is_loopback_only or is_loopback(self.advertised.host):
            return ""
        if self.is_bind_set:
            reason = "RS3GW_BIND_ADDR or RS3GW_CLUSTER_BIND_ADDR says so"
        elif self.added:
            reason = f"that name resolves to {self.added[0].host} here"
        else:
            reason = "that is no address of this machine"
        return (
            f"This node advertises {self.advertised}, but its cluster port listens only on "
            f"loopback ({self.bound}), because {reason}."
        )

    def port_problem(self) -> str:
        """Return a sentence if the advertised port is not open.

        A container listens on all addresses, and often has its port published under another number.
        """
        is_open = any(address.port == self.advertised.port for address in self.addresses)
        if is_open or is_wildcard(self.bound.host):
            return ""
        return (
            f"This node advertises the port {self.advertised.port}, but its cluster port is "
            f"{self.bound.port}."
        )

    def advice(self) -> str:
        """Return how to open the advertised port on all addresses."""
        wildcard = "::" if ":" in self.advertised.host else "0.0.0.0"  # noqa: S104  (only advised)
        return (
            "Unless a proxy or tunnel forwards to it, set "
            f"RS3GW_CLUSTER_BIND_ADDR={Address(wildcard, self.advertised.port)} and restart."
        )
