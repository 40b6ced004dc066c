"""The report in which a node tells its state to the other members and to paired regions.

A report consists of sections. Each is declared once, as a `Section`, and listed in `rs3gw.wiring`.
Gossip carries the sections for members, and the probe of a paired region those for regions.
A section that cannot be produced, read or applied is left out, and the others still count.
"""

import json
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Any, Generic, TypeVar

from django.db import OperationalError

from cluster.rpc.body_formats import PARSE_ERRORS
from rs3gw.common import clock, json_codec, live_columns, process_state
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet

logger = logging.getLogger(__name__)
T = TypeVar("T")
# A section that has not been repeated for this long is unknown.
UNKNOWN_AFTER_SECONDS = 180.0
# The sections whose last production failed. Each failure is logged once, and not at every tick.
_failing: set[str] = process_state.resettable(set())


@dataclass(frozen=True, slots=True)
class Codec(Generic[T]):
    """Converts a value whose JSON differs from its fields. `decode` raises a parse error."""

    decode: Callable[[Any], T]
    encode: Callable[[T], object]


@dataclass(frozen=True, slots=True)
class Received(Generic[T]):
    """What a sender last reported in a section. `value` is None while that is unknown."""

    value: T | None = None
    age_seconds: float = float("inf")


@dataclass(eq=False)
class Section(Generic[T]):
    """One subject of the report. It has either `for_members` or `for_region`.

    Attributes:
        shape: The type of the value, for `json_codec`, or a `Codec`.
        version: Raise it when the shape changes by more than an optional field. A node ignores the
            versions that it does not declare.
        for_members: Returns the value that gossip sends to the members.
        for_region: Returns the value for the paired region of this name.
        on_arrival: Gets the sender's name and each value that arrives.
        is_kept: Whether each sender's last value stays in memory, for `received`.
        is_urgent: Returns whether members must hear of a change at the next tick, also if the
            change comes with traffic or without a commit.
        is_for_all: Returns whether each tick must reach all members, and not only a few.
        uses_only_database: Whether `for_members` and `on_arrival` depend on nothing else, so that
            an idle node can skip them.
        age_seconds_max: Returns how old the kept value of the named region may get before that
            region is asked again; None if this node does not need the value.
    """

    name: str
    shape: object
    _: KW_ONLY
    version: int = 1
    for_members: Callable[[], T] | None = None
    for_region: Callable[[str], T] | None = None
    on_arrival: Callable[[str, T], object] = lambda _sender, _value: None
    is_kept: bool = False
    is_urgent: Callable[[], bool] = lambda: False
    is_for_all: Callable[[], bool] = lambda: False
    uses_only_database: bool = False
    age_seconds_max: Callable[[str], float | None] = lambda _region: None

    def __post_init__(self) -> None:
        assert (self.for_members is None) != (self.for_region is None), self.name
        self.wire_name = self.name if self.version == 1 else f"{self.name}.{self.version}"
        if isinstance(self.shape, Codec):
            self.codec: Codec[T] = self.shape
        else:
            json_codec.check_shape(self.shape)
            shape: Any = self.shape
            self.codec = Codec(partial(json_codec.decode, shape), json_codec.encode)
        if self.uses_only_database:
            self._produce_cached = cached_while_quiet(self._produce)
            self._receive_cached = cached_while_quiet(self._receive_text)

    def produce(self, region: str = "") -> Any:
        """Return this node's value as JSON values, for the members or for a paired region."""
        return self._produce_cached(region) if self.uses_only_database else self._produce(region)

    def _produce(self, region: str) -> object:
        if self.for_region is not None:
            return self.codec.encode(self.for_region(region))
        assert self.for_members is not None
        return self.codec.encode(self.for_members())

    def receive(self, sender: str, sent: object) -> None:
        """Check, keep and apply the JSON values that a member or a paired region has sent."""
        if self.uses_only_database:
            self._receive_cached(sender, json.dumps(sent))
        else:
            self._receive(sender, sent)

    def _receive_text(self, sender: str, text: str) -> None:
        self._receive(sender, json.loads(text))

    def _receive(self, sender: str, sent: object) -> None:
        try:
            value = self.codec.decode(sent)
        except PARSE_ERRORS as error:
            logger.warning("%s sent a malformed section %s: %s", sender, self.wire_name, error)
            return
        if self.is_kept:
            live_columns.keep_value(self._key(sender), [clock.monotonic(), sent])
        self.on_arrival(sender, value)

    def received(self, sender: str, *, asks_others: bool = True) -> Received[T]:
        """Return what a sender last reported to any process of this node, and how long ago."""
        assert self.is_kept, self.name
        kept = live_columns.find_value(self._key(sender), asks_others=asks_others)
        if kept is None:
            return Received()
        age_seconds = max(0.0, clock.monotonic() - kept[0])
        is_known = age_seconds <= UNKNOWN_AFTER_SECONDS
        return Received(self.codec.decode(kept[1]) if is_known else None, age_seconds)

    def _key(self, sender: str) -> str:
        return f"{self.wire_name} of {'node' if self.for_members else 'region'} {sender}"


def always() -> bool:
    """Return True, for a section that is always urgent."""
    return True


def is_any_for_all(sections: Iterable[Section[Any]]) -> bool:
    """Return whether a section must reach all members now."""
    try:
        return any(section.is_for_all() for section in sections)
    except Exception:  # noqa: BLE001  (gossip must go on, and `produce_all` logs the failure)
        return False


def produce_all(sections: Iterable[Section[Any]], region: str = "") -> dict[str, object]:
    """Return the JSON values of sections by their names on the wire, without those that fail."""
    report = {}
    for section in sections:
        try:
            report[section.wire_name] = section.produce(region)
        except Exception:
            if section.wire_name not in _failing:
                logger.exception("the section %s is left out of the report", section.wire_name)
            _failing.add(section.wire_name)
        else:
            _failing.discard(section.wire_name)
    return report


def receive_all(sections: Iterable[Section[Any]], sender: str, sent: Mapping[str, object]) -> None:
    """Give each section its part of a report, and ignore the parts that no section declares.

    Raises:
        OperationalError: The database was busy or full, so the report should be sent again.
    """
    known = [one for one in sections if one.wire_name in sent]
    run_steps(*(partial(_receive_or_log, one, sender, sent[one.wire_name]) for one in known))


def _receive_or_log(section: Section[Any], sender: str, sent: object) -> None:
    try:
        section.receive(sender, sent)
    except OperationalError:
        raise
    except Exception:
        logger.exception("the section %s of %s was not applied", section.wire_name, sender)
