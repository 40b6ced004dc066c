"""The model: what a read may give, judged only from the answers that clients have got.

It knows nothing of copies, pieces, logs or backups. An accident beyond the product's promise
puts some writes in doubt, and that is all that it can do to the model.
"""

from collections import defaultdict
from dataclasses import dataclass
from typing import NamedTuple


class Place(NamedTuple):
    """A version, or without one whatever is current."""

    bucket: str
    key: str
    version: str = ""

    def __repr__(self):
        return f"{self.bucket}/{self.key} {self.version}".strip()


@dataclass(eq=False, kw_only=True)
class Write:
    """A write, a delete, or what all nodes showed when the product was at rest.

    Attributes:
        body: None for no object.
        period: The number of rests before it.
        orders: The writes of one period that share one of these were made in a known order.
        is_safe_at_once: The product promised that it survives one lost store from its answer on.
    """

    body: object
    period: int
    orders: frozenset = frozenset()
    is_acknowledged: bool = False
    is_safe_at_once: bool = False
    is_in_doubt: bool = False
    is_from_rest: bool = False

    def replaces(self, earlier):
        if not self.is_acknowledged or self.is_in_doubt:
            return False
        # A write without an answer may arrive at any time until the next rest.
        is_ordered = earlier.is_acknowledged and bool(self.orders & earlier.orders)
        return self.is_from_rest or earlier.period < self.period or is_ordered


class Model:
    def __init__(self):
        self.period, self.has_doubts, self._witnesses = 0, False, []
        self._writes = defaultdict(lambda: [Write(body=None, period=-1)])
        # Lifecycle rules may delete the keys with these prefixes at any time.
        self.expiring = ()
        # A backup may have it so, also after it was enabled again.
        self.has_disabled_a_key = False

    @property
    def places(self):
        return sorted(self._writes)

    def begin(self, place, body):
        """Record a write before it is sent."""
        return self.add(place, Write(body=body, period=self.period))

    def add(self, place, write):
        self._writes[place].append(write)
        return write

    def witness(self):
        """Return a write that stands for another change: it is in doubt once that may be lost."""
        self._witnesses.append(Write(body=None, period=self.period))
        return self._witnesses[-1]

    def withdraw(self, place, write):
        """A node has refused it."""
        self._writes[place].remove(write)

    def doubt(self, *, since, spares_safe=False):
        """The writes of that period and of later ones may be lost."""
        self.has_doubts = True
        for writes in (self._witnesses, *self._writes.values()):
            for write in writes:
                is_spared = spares_safe and write.is_safe_at_once
                write.is_in_doubt |= write.period >= since and not is_spared

    def reopen(self, place):
        """Any earlier write may be current again, as after the deletion of a version."""
        for body in self.ever_written(place):
            self.begin(place, body)

    def rest(self, shown):
        """Record what all nodes show; nothing is on its way any more."""
        for place, body in shown.items():
            write = self.begin(place, body)
            write.is_acknowledged = write.is_from_rest = True
        self.period += 1

    def ever_written(self, place):
        return list(dict.fromkeys(one.body for one in self._writes[place._replace(version="")]))

    def has_had_body(self, place):
        return any(one.body for one in self._writes[place])

    def _standing(self, place):
        writes = self._writes[place]
        return [
            write
            for number, write in enumerate(writes, 1)
            if not any(later.replaces(write) for later in writes[number:])
        ]

    def possible(self, place):
        """Return the bodies that a node with all writes may give."""
        expired = [None] * place.key.startswith(self.expiring)
        return list(dict.fromkeys([*(one.body for one in self._standing(place)), *expired]))

    def may_be_unreadable(self, place):
        """An entry can survive the loss of its bytes."""
        return any(one.is_in_doubt for one in self._standing(place))

    def is_settled(self, place):
        return all(one.is_from_rest and not one.is_in_doubt for one in self._standing(place))
