"""What a destination has said about its copies."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

KEYS_MAX = 20
NAMES_MAX = 1000
# Stands for all buckets in a list that would be too long.
EVERY = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class Receipt:
    """The result of going through a rule's whole bucket with its destination.

    Attributes:
        basis: A hash of what was counted, and by whom. The receipt is void once that changes.
        differing: The keys that still differed; `keys` has the first of them.
        retired: This region's former writers, whose versions were all counted.
        through: By writer of a member that was down, the number up to which that is so too.
        reshaped_ms: The rule's `reshaped_ms` for which all copies have got their new form.
    """

    basis: str = ""
    at_ms: int = 0
    differing: int = 0
    keys: tuple[str, ...] = ()
    retired: tuple[int, ...] = ()
    through: Mapping[str, int] = field(default_factory=dict)
    reshaped_ms: int = 0

    def may_lack(self, key: str) -> bool:
        return key in self.keys or self.differing > len(self.keys)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reset:
    """The last event after which a region had to count all its copies again."""

    id: str = ""
    at_ms: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """A paired region's last answer about the buckets in common, by their names here.

    Attributes:
        receiver: The result of `receipts.receiver_id` when it was asked.
        sends: Buckets into which it has a rule that is on; `EVERY` if that is unknown.
        absent: Buckets that it does not have.
        unreadable: By bucket, the hashes of bodies that it cannot read; none if they are too many.
        unsent: Buckets of its mirror that it has not completely copied to this region.
        importing: Those of `unsent` that lack objects there, which an import has not copied yet.
        held_deletes: By bucket, the deletes from here that wait for a decision there.
        received_count: How many buckets had come from there when it was asked.
        obstacle: Why it does not send everything to this region; "" if it does.
    """

    receiver: str = ""
    identity: str = ""
    sends: tuple[str, ...] = (EVERY,)
    absent: tuple[str, ...] = ()
    unreadable: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    unsent: tuple[str, ...] = ()
    importing: tuple[str, ...] = ()
    held_deletes: Mapping[str, int] = field(default_factory=dict)
    received_count: int = 0
    obstacle: str = ""

    def lacks(self, bucket: str) -> bool:
        return is_listed(bucket, self.absent) or is_listed(bucket, self.unreadable)

    def cannot_read(self, bucket: str, hashes: Collection[str]) -> bool:
        lost = self.unreadable.get(bucket, self.unreadable.get(EVERY))
        return lost is not None and (not lost or any(one in lost for one in hashes))


def bounded(names: Collection[str]) -> tuple[str, ...]:
    return tuple(sorted(names)) if len(names) <= NAMES_MAX else (EVERY,)


def is_listed(bucket: str, names: Collection[str]) -> bool:
    return bucket in names or EVERY in names
