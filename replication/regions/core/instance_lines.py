"""The instances of a region, and which of them a paired region follows."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

# What people and other regions call the instance whose ID is "".
FIRST = "first"
REPLACED_MAX = 64
FORMER_KEYS_MAX = 6
NAME = re.compile(r"first|[0-9a-f]{16}")
_CARD = re.compile(rf"({NAME.pattern}) (\d{{1,14}}) (\d{{1,20}}) ([01])[01] ([!-~]{{0,300}})")


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """One copy of a region.

    Attributes:
        id: "" until the region is restored for the first time.
        earlier: The IDs of the instances that it descends from, oldest first, starting with "".
        begun_ms: When a person confirmed it; 0 for the first.
    """

    id: str = ""
    earlier: tuple[str, ...] = ()
    begun_ms: int = 0

    @property
    def name(self) -> str:
        return self.id or FIRST


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """The description of itself that a node sends to a paired region with a request.

    Attributes:
        is_serving: False while it joins, when it may not know its instance yet, or has left.
    """

    instance: str = FIRST
    begun_ms: int = 0
    writer: int = 0
    is_serving: bool = True
    address: str = ""

    def to_text(self) -> str:
        # The second flag has no meaning any more, but 0.6.0 reads no card without it.
        flags = f"{self.is_serving:d}0"
        return f"{self.instance} {self.begun_ms} {self.writer} {flags} {self.address or '-'}"

    @classmethod
    def from_text(cls, text: str) -> Card:
        """Parse the output of `to_text`, which later releases may extend; else the defaults."""
        found = _CARD.match(text)
        if found is None:
            return cls()
        return cls(
            instance=found[1],
            begun_ms=int(found[2]),
            writer=int(found[3]),
            is_serving=found[4] == "1",
            address=found[5],
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Followed:
    """The instance of a paired region with which this region exchanges changes.

    Attributes:
        replaced: The instances that were followed before. Only a person brings one back.
        former_keys: Their sealed pairing keys, which serve only to recognise them.
        choice: A random text if a person has chosen it in place of another.
    """

    instance: str = FIRST
    begun_ms: int = 0
    address: str = ""
    replaced: tuple[str, ...] = ()
    former_keys: tuple[str, ...] = ()
    choice: str = ""

    def replaced_by(self, card: Card, choice: str = "") -> Followed:
        names = [one for one in (*self.replaced, self.instance) if one != card.instance]
        return Followed(
            instance=card.instance,
            begun_ms=card.begun_ms,
            address=card.address,
            replaced=tuple(names[-REPLACED_MAX:]),
            former_keys=self.former_keys,
            choice=choice,
        )

    def with_former_keys(self, sealed: Sequence[str]) -> Followed:
        return replace(self, former_keys=(*self.former_keys, *sealed)[-FORMER_KEYS_MAX:])


@dataclass(frozen=True, slots=True, kw_only=True)
class Refused:
    """An instance from which this region takes nothing.

    Attributes:
        card: That of the node which was met.
        witness: The writer ID of a node that answered for the followed instance then.
        is_unpaired: Its pairing key was replaced.
        is_given_up: A person has decided against it.
    """

    card: Card
    node_id: str = ""
    met_ms: int = 0
    witness: int = 0
    is_unpaired: bool = False
    is_given_up: bool = False


class State(StrEnum):
    """What a region makes of an instance."""

    FOLLOWED = "followed"
    DOUBTED = "doubted"
    GIVEN_UP = "given_up"


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """What a paired region has said about this region's instance `instance`.

    Attributes:
        has_rival: It follows this instance, and has met another one.
        choice: Its `Followed.choice`.
        caught_up: The last `choice` after which this instance has asked for what it lacks.
    """

    instance: str = FIRST
    state: State = State.FOLLOWED
    has_rival: bool = False
    choice: str = ""
    caught_up: str = ""

    @property
    def is_behind(self) -> bool:
        return self.state is State.FOLLOWED and self.choice not in ("", self.caught_up)


def judge(
    followed: Followed, card: Card, *, is_followed_alive: bool, is_unpaired: bool
) -> State | None:
    """Decide about a node that is no member of the followed instance; None leaves it open."""
    is_new = card.instance not in (FIRST, *followed.replaced)
    if not is_followed_alive and is_unpaired:
        # The region may just be pairing again.
        return None
    if not is_followed_alive and is_new:
        return State.FOLLOWED
    return State.DOUBTED if card.is_serving else None
