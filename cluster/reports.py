"""Defines the status reports by which nodes tell each other about their state.

A report is a JSON object with one *section* for each subject. The module that owns a subject
declares a `Section`, and `rs3gw.wiring` lists all sections. For example:

    SECTION = Section("repairs", Progress, for_members=recent_progress, is_kept=True)

1. The sender builds its report with `produce_all`. That calls `recent_progress()`, and puts the
   resulting `Progress` into the report as JSON, under the key "repairs".
2. The receiver passes the report to `receive_all`, which keeps the value in memory.
3. Code on the receiver reads the value with `SECTION.received(sender)`. To act on each value as it
   arrives, a section declares an `on_arrival` function.

A section that fails on either side is left out, and the others still take effect.

Each section has one of two audiences:

- *Members* are the other nodes of the same region (cluster). They get their sections by gossip. At
  each *tick*, about once a second, a node picks a few random members and sends them any news.
- A *paired region* is another cluster that this one replicates with. Regions poll each other to
  check that they are up, and each poll names the sections that the polling region wants.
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
# and not at every tick. `resettable` returns the set itself, and registers it to be cleared when
# the process's state is reset.
_failing_sections: set[str] = process_state.resettable(set())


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
    `age_seconds` is infinite if nothing has arrived.
    """

    value: T | None = None
    age_seconds: float = float("inf")


@dataclass(eq=False)
class Section[T]:
    """One subject of the report: how its value is produced, encoded, received and kept.

    Exactly one of `for_members` and `for_region` must be given. That choice sets the audience.

    Attributes:
        shape: Either the type of the value, which `json_codec` then converts, or a `Codec`.
        version: Raise it when the shape changes by more than an optional field. Version 2 of the
            section "links" would have the key "links.2" in a report (`wire_name`), so a node that
            declares another version ignores the value.
        on_arrival: Is called with the sender's name and the value, whenever a value arrives.
        is_kept: Whether each sender's last value stays in memory, where `received` finds it.

    Attributes of a section for members:
        for_members: Returns the value to send.
        is_urgent: Returns True to have gossip check the value for a change at every tick.
            Otherwise a changed value may wait about ten ticks before it is sent.
        is_for_all: Returns True to make this tick's gossip go to all members, and not to a random
            few. This is used while nodes share a bandwidth limit, for example.
        uses_only_database: Set it if `for_members` and `on_arrival` depend on nothing but the
            database. Until the database changes, `produce` then reuses its result, and `receive`
            skips a value that the sender repeats. This saves work on an idle node.

    Attributes of a section for paired regions:
        for_region: Returns the value to send to the region with the given name.
        age_seconds_max: Returns the receiver's refresh interval: how old the kept value of the
            named region may get before that region is asked again. None means "do not ask".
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
            # `cached_while_quiet` caches a function's results until the database changes.
            self._produce_cached = cached_while_quiet(self._produce)
            self._receive_unless_repeated = cached_while_quiet(self._receive_json_text)

    def produce(self, region: str = "") -> Any:
        """Return this node's current value of the section, encoded for JSON.

        `region` names the paired region that asks. It is "" for a section that goes to the members.
        """
        return self._produce_cached(region) if self.uses_only_database else self._produce(region)

    def _produce(self, region: str) -> object:
        if self.for_region is not None:
            return self.codec.encode(self.for_region(region))
        assert self.for_members is not None
        return self.codec.encode(self.for_members())

    def receive(self, sender: str, sent: object) -> None:
        """Decode and apply the section's value that a member or a paired region has sent.

        The value is kept if `is_kept` is set, and passed to `on_arrival`. A malformed value is
        logged and dropped, and the sender's previous value stays until it is too old.
        """
        if self.uses_only_database:
            self._receive_unless_repeated(sender, json.dumps(sent))
        else:
            self._receive(sender, sent)

    def _receive_json_text(self, sender: str, text: str) -> None:
        """Call `_receive` with a value given as JSON text, which can be the key of a cache."""
        self._receive(sender, json.loads(text))

    def _receive(self, sender: str, sent: object) -> None:
        try:
            value = self.codec.decode(sent)
        except PARSE_ERRORS as error:
            logger.warning("%s sent a malformed section %s: %s", sender, self.wire_name, error)
            return
        if self.is_kept:
            # `live_columns` is a key-value store in this process's memory, which the node's other
            # processes can copy. It takes only JSON values, so the value is kept as it was sent.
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
        """Return the key of a sender's last value in `live_columns`."""
        sender_kind = "node" if self.for_members else "region"
        return f"{self.wire_name} of {sender_kind} {sender}"


def always() -> bool:
    """Return True. Pass this function as `is_urgent` for a section that is always urgent."""
    return True


def is_any_for_all(sections: Iterable[Section[Any]]) -> bool:
    """Return whether any section needs this tick's gossip to reach all members; False on error."""
    try:
        return any(section.is_for_all() for section in sections)
    except Exception:  # noqa: BLE001  (gossip must go on, if only to a few members)
        return False


def produce_all(sections: Iterable[Section[Any]], region: str = "") -> dict[str, object]:
    """Build a report: the JSON value of each section, under the section's `wire_name`.

    `region` names the paired region that asks, and is "" in a report for the members. A section
    that raises an error is logged and left out.
    """
    report = {}
    for section in sections:
        try:
            report[section.wire_name] = section.produce(region)
        except Exception:
            if section.wire_name not in _failing_sections:
                logger.exception("the section %s is left out of the report", section.wire_name)
            _failing_sections.add(section.wire_name)
        else:
            _failing_sections.discard(section.wire_name)
    return report


def receive_all(sections: Iterable[Section[Any]], sender: str, sent: Mapping[str, object]) -> None:
    """Pass each value of the received report `sent` to its section, and ignore unknown keys.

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
    """Pass a received value to its section; raise an `OperationalError`, and log other errors."""
    try:
        section.receive(sender, sent)
    except OperationalError:
        raise
    except Exception:
        logger.exception("the section %s of %s was not applied", section.wire_name, sender)
