"""Builds the warnings for a node that does not listen where other nodes are told to call it.

The cluster port is the port on which a node answers other nodes. A node tells the others to call
its advertised address, which may differ from the addresses on which it really listens. This module
compares the two without any I/O. `cluster.cluster_port` supplies the addresses, and the warnings
appear in the node's system checks and in the explanations of failed connections.
"""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Address:
    """A host, without the brackets of IPv6, and a port."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Address:
        """Parse `host:port` or `[IPv6 address]:port`."""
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
    """The addresses on which a node's cluster port listens, and the address that it advertises.

    Attributes:
        advertised: The address that other nodes are told to call.
        bound: The listening address from the settings. The node does not start if it cannot bind
            this address.
        added: Further listening addresses: those of this machine that `advertised` resolves to.
            The node starts even if binding them fails. There are none if `is_bind_set` is true.
        is_bind_set: Whether the operator has chosen `bound`, by setting `RS3GW_BIND_ADDR` or
            `RS3GW_CLUSTER_BIND_ADDR`. Otherwise `bound` is the default.
    """

    advertised: Address
    bound: Address
    added: Sequence[Address] = ()
    is_bind_set: bool = False

    @property
    def addresses(self) -> list[Address]:
        """All addresses on which the port listens."""
        return [self.bound, *self.added]

    @property
    def is_loopback_only(self) -> bool:
        """Whether the port can be reached only from this machine."""
        return all(is_loopback(address.host) for address in self.addresses)

    def loopback_problem(self) -> str:
        """Return a warning if the port listens only on loopback but advertises another host.

        The warning says why the node does not listen on the advertised host. The result is "" if
        there is no such problem.
        """
        if not self.is_loopback_only or is_loopback(self.advertised.host):
            return ""
        if self.is_bind_set:
            reason = "RS3GW_BIND_ADDR or RS3GW_CLUSTER_BIND_ADDR says so"
        elif self.added:
            resolved_host = self.added[0].host
            reason = f"that name resolves to {resolved_host} here"
        else:
            reason = "that is no address of this machine"
        return (
            f"This node advertises {self.advertised}, but its cluster port listens only on "
            f"loopback ({self.bound}), because {reason}."
        )

    def port_problem(self) -> str:
        """Return a warning if the node does not listen on the port number that it advertises.

        The result is "" if there is no such problem. It is also "" for a node that listens on all
        addresses, because a container does that and often has its port published under another
        number.
        """
        listening_ports = {address.port for address in self.addresses}
        if self.advertised.port in listening_ports or is_wildcard(self.bound.host):
            return ""
        return (
            f"This node advertises the port {self.advertised.port}, but its cluster port is "
            f"{self.bound.port}."
        )

    def advice(self) -> str:
        """Return a sentence that says how to listen on the advertised port on all addresses."""
        is_ipv6 = ":" in self.advertised.host
        wildcard = "::" if is_ipv6 else "0.0.0.0"  # noqa: S104  (nothing is bound here)
        return (
            "Unless a proxy or tunnel forwards to it, set "
            f"RS3GW_CLUSTER_BIND_ADDR={Address(wildcard, self.advertised.port)} and restart."
        )
