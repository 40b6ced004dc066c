"""Defines the status report that a node sends to other nodes and to paired regions.

A region is a cluster of nodes, and a paired region is another one that it replicates with.

A report is a JSON object of sections, one for each subject, such as the state of the node's
replication links. Each section is declared once, as a `Section`, and listed in `rs3gw.wiring`.

A section has one of two audiences. Members, the other nodes of the same region, get their sections
with gossip, the exchange of state that runs about once a second; one round is called a tick. A
paired region asks for its sections in its periodic probe of this region. A section that cannot be
produced, parsed or applied is left out, and the other sections still take effect.
"""

import json
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Any

from django.db import OperationalError

from cluster.rpc.body_formats import PARSE_ERRORS
from rs3gw.common import clock, json_codec, live_columns, process_state
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet

logger = logging.getLogger(__name__)
# A received value counts as unknown if its sender has not repeated it for this many seconds.
UNKNOWN_AFTER_SECONDS = 180.0
# The names of the sections whose last production failed. With this set, a failure is logged once
# and not at every tick. `resettable` registers the set for a reset of the process's state.
_failing: set[str] = process_state.resettable(set())


@dataclass(frozen=True, slots=True)
class Codec[T]:
    """A pair of functions that convert a section's value from and to JSON values.

    A section needs its own codec if its JSON differs from the fields of its type. `decode` must
    raise one of `PARSE_ERRORS` for malformed input.
    """

    decode: Callable[[Any], T]
    encode: Callable[[T], object]


@dataclass(frozen=True, slots=True)
class Received[T]:
    """The value that a sender last reported in a section, and how long ago it arrived.

    `value` is None if nothing has arrived, or if the value is older than `UNKNOWN_AFTER_SECONDS`.
    """

    value: T | None = None
    age_seconds: float = float("inf")


@dataclass(eq=False)
class Section[T]:
    """One subject of the report: how its value is produced, encoded, received and kept.

    Exactly one of `for_members` and `for_region` must be given.

    Attributes:
        shape: Either the type of the value, which `json_codec` then converts, or a `Codec`.
        version: Raise it when the shape changes by more than an optional field. The version is part
            of the section's name on the wire, so a node ignores versions that it does not declare.
        for_members: Returns the value that gossip sends to the members.
        for_region: Returns the value for the paired region with the given name.
        on_arrival: Is called with the sender's name and the value, whenever a value arrives.
        is_kept: Whether each sender's last value stays in memory, where `received` finds it.
        is_urgent: Returns whether a changed value must go to the members at the next tick, whatever
            caused the change. This matters for a change that comes from replication traffic, or
            that involves no database commit.
        is_for_all: Returns whether each tick must reach all members, and not only a few.
        uses_only_database: Whether `for_members` and `on_arrival` depend on nothing but the
            database. Their calls are then cached until the next commit, which spares an idle node.
        age_seconds_max: Returns how old the kept value of the named region may get before that
            region is asked again, or None if this node does not need the value.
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
        """Set `wire_name`, the section's key in a report, and `codec`; set up the caches."""
        assert (self.for_members is None) != (self.for_region is None), self.name
        self.wire_name = self.name if self.version == 1 else f"{self.name}.{self.version}"
        if isinstance(self.shape, Codec):
            self.codec: Codec[T] = self.shape
        else:
            json_codec.check_shape(self.shape)
            shape: Any = self.shape
            self.codec = Codec(partial(json_codec.decode, shape), json_codec.encode)
        if self.uses_only_database:
            # Until the next commit, a repeated call with the same arguments is not run again. So a
            # sender that repeats its value causes no new call of `on_arrival`.
            self._produce_cached = cached_while_quiet(self._produce)
            self._receive_cached = cached_while_quiet(self._receive_text)

    def produce(self, region: str = "") -> Any:
        """Return this node's current value as JSON values.

        `region` names the paired region that asks. It is "" for a section that goes to the members.
        """
        return self._produce_cached(region) if self.uses_only_database else self._produce(region)

    def _produce(self, region: str) -> object:
        if self.for_region is not None:
            return self.codec.encode(self.for_region(region))
        assert self.for_members is not None
        return self.codec.encode(self.for_members())

    def receive(self, sender: str, sent: object) -> None:
        """Decode the JSON values that a member or a paired region has sent, and apply them.

        The value is kept if `is_kept` is set, and passed to `on_arrival`. A malformed value is
        logged and dropped.
        """
        if self.uses_only_database:
            self._receive_cached(sender, json.dumps(sent))
        else:
            self._receive(sender, sent)

    def _receive_text(self, sender: str, text: str) -> None:
        """Call `_receive` with a value given as JSON text, which can be the key of a cache."""
        self._receive(sender, json.loads(text))

    def _receive(self, sender: str, sent: object) -> None:
        try:
            value = self.codec.decode(sent)
        except PARSE_ERRORS as error:
            logger.warning("%s sent a malformed section %s: %s", sender, self.wire_name, error)
            return
        if self.is_kept:
            # `live_columns` keeps JSON values in memory, for all processes of this node.
            live_columns.keep_value(self._key(sender), [clock.monotonic(), sent])
        self.on_arrival(sender, value)

    def received(self, sender: str, *, asks_others: bool = True) -> Received[T]:
        """Return the value that a sender last reported in this section, with its age.

        Args:
            asks_others: Whether to fetch the values that other processes of this node have
                received. If False, only what this process already has is used.
        """
        assert self.is_kept, self.name
        last_arrival = live_columns.find_value(self._key(sender), asks_others=asks_others)
        if last_arrival is None:
            return Received()
        arrived_at, sent = last_arrival
        age_seconds = max(0.0, clock.monotonic() - arrived_at)
        is_known = age_seconds <= UNKNOWN_AFTER_SECONDS
        return Received(self.codec.decode(sent) if is_known else None, age_seconds)

    def _key(self, sender: str) -> str:
        """Return the name under which a sender's last value is kept in memory."""
        sender_kind = "node" if self.for_members else "region"
        return f"{self.wire_name} of {sender_kind} {sender}"


def always() -> bool:
    """Return True. Pass this function as `is_urgent` for a section that is always urgent."""
    return True


def is_any_for_all(sections: Iterable[Section[Any]]) -> bool:
    """Return whether any of the sections must reach all members at this tick; False on an error."""
    try:
        return any(section.is_for_all() for section in sections)
    except Exception:  # noqa: BLE001  (gossip must go on, and `produce_all` logs the failure)
        return False


def produce_all(sections: Iterable[Section[Any]], region: str = "") -> dict[str, object]:
    """Build a report: the JSON value of each section, by the section's name on the wire.

    `region` names the paired region that asks, and is "" in a report for the members. A section
    that raises an error is logged and left out.
    """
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
    """Pass each part of a received report to its section, and ignore the unknown parts.

    Raises:
        OperationalError: The database was busy or full, so the report should be sent again.
    """
    deliveries = [
        partial(_receive_or_log, section, sender, sent[section.wire_name])
        for section in sections
        if section.wire_name in sent
    ]
    # `run_steps` makes every call even if one of them fails, and then raises the first error.
    run_steps(*deliveries)


def _receive_or_log(section: Section[Any], sender: str, sent: object) -> None:
    """Let a section receive its value, and log any error; raise only an `OperationalError`."""
    try:
        section.receive(sender, sent)
    except OperationalError:
        raise
    except Exception:
        logger.exception("the section %s of %s was not applied", section.wire_name, sender)
