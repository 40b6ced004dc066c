"""Decides at which addresses a paired region is called: entered ones, and those of its nodes."""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

MEMBERS_MAX = 32
HTTPS = "https://"
_ADDRESS = re.compile(r"(https://)?(\[[0-9a-fA-F:.]{2,45}\]|[A-Za-z0-9._-]{1,240}):[0-9]{1,5}")


class AddressState(StrEnum):
    IN_USE = "in_use"
    SILENT = "silent"
    NOT_REACHED = "not_reached"
    BEHIND_ENDPOINT = "behind_endpoint"
    LEFT = "left"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeAddress:
    """An address of a paired region, as this node sees it."""

    address: str
    is_learnt: bool
    state: AddressState


def host_and_port(address: str) -> str:
    return address.rpartition("://")[2]


def valid_addresses(reported: Iterable[str]) -> list[str]:
    """Return the first `MEMBERS_MAX` of the well-formed addresses, sorted."""
    return sorted(list(dict.fromkeys(filter(_ADDRESS.fullmatch, reported)))[:MEMBERS_MAX])


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownAddresses:
    """What a node knows about the addresses of a region.

    Attributes:
        entered: The region's endpoints, from a person or a pairing token.
        members: The addresses of its nodes, as it reports them.
        of_nodes: The entered addresses that are or were those of nodes.
        behind: The members in whose place a person has entered other addresses, such as a
            balancer's or a tunnel's. None until that is known.
        proven: The addresses that have shown the pairing key at some time.
        silent: The entered or proven ones that did not the last time.
    """

    entered: Sequence[str] = ()
    members: Sequence[str] = ()
    of_nodes: Sequence[str] = ()
    behind: Sequence[str] | None = None
    proven: Sequence[str] = ()
    silent: Sequence[str] = ()

    @property
    def learnt(self) -> list[str]:
        """The further addresses to try. They need TLS if any entered one has it."""
        entered = {one.removeprefix("http://") for one in self.entered}
        members = [one for one in self.members if host_and_port(one) not in (self.behind or ())]
        if any(one.startswith(HTTPS) for one in entered):
            members = [HTTPS + host_and_port(one) for one in members]
        return [one for one in dict.fromkeys(members) if one not in entered]

    @property
    def answering(self) -> list[str]:
        known = (*self.entered, *self.learnt)
        return [one for one in known if one in self.proven and one not in self.silent]

    def has_left(self, address: str) -> bool:
        """Return whether an entered address is that of a former node, and others replace it."""
        is_member = host_and_port(address) in map(host_and_port, self.members)
        is_dead = address in self.of_nodes and address in self.silent
        return is_dead and not is_member and bool(self.answering)

    def usable(self) -> list[str]:
        entered = [one for one in self.entered if not self.has_left(one)]
        return entered + [one for one in self.learnt if one in self.proven]

    def for_endpoints(self, endpoints: Sequence[str]) -> KnownAddresses:
        """Return what holds after a change of the entered addresses."""
        if list(endpoints) == list(self.entered):
            return self
        changed = replace(self, entered=list(endpoints), behind=None).with_members(self.members)
        return changed.with_route_decided(self.entered) if self.members else changed

    def with_members(self, members: Iterable[str], left: Iterable[str] = ()) -> KnownAddresses:
        valid = valid_addresses(members)
        nodes = set(map(host_and_port, (*valid, *left, *self.of_nodes)))
        of_nodes = [one for one in self.entered if host_and_port(one) in nodes]
        behind = [] if of_nodes else self.behind
        return replace(self, members=valid, of_nodes=of_nodes, behind=behind)

    def with_route_decided(self, replaced: Sequence[str] = ()) -> KnownAddresses:
        """Unless an entered address is a node's own, the present nodes are not called directly."""
        if self.behind is not None:
            return self
        return replace(self, behind=sorted(set(map(host_and_port, (*self.members, *replaced)))))

    def after_calls(self, answered: Collection[str], failed: Collection[str]) -> KnownAddresses:
        proven = {*self.proven, *answered} & {*self.entered, *self.learnt}
        silent = {*self.silent, *failed}.difference(answered) & {*self.entered, *proven}
        known = replace(self, proven=sorted(proven), silent=sorted(silent))
        return known if proven.isdisjoint(self.entered) else known.with_route_decided()

    def without_proof(self, refused: Collection[str]) -> KnownAddresses:
        """Stop using learnt names that now lead to an address which is not allowed."""
        return replace(self, proven=[one for one in self.proven if one not in refused])

    def describe(self) -> list[NodeAddress]:
        behind = [one for one in self.members if host_and_port(one) in (self.behind or ())]
        states = dict.fromkeys(self.entered, AddressState.LEFT)
        states |= dict.fromkeys(self.learnt, AddressState.NOT_REACHED)
        states |= dict.fromkeys(behind, AddressState.BEHIND_ENDPOINT)
        for one in self.usable():
            states[one] = AddressState.SILENT if one in self.silent else AddressState.IN_USE
        return [
            NodeAddress(address=one, is_learnt=one not in self.entered, state=state)
            for one, state in states.items()
        ]
