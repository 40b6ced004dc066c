"""Merges concurrent writes of a register field by field, so that none undoes another.

A *whole* write creates a register, or replaces all of it. A *change* notes in its field `changes`
when the last whole write was, and when each field was changed since. Of each field the latest
change counts. A delete removes what was written whole before it, with all changes of that, even
later ones.

A value that is written again as it is counts as whole, since `written_hlc` is no longer its time.
A repair sends `repeated` instead, which claims nothing new.
"""

import json
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import reduce
from typing import Any, NamedTuple

from rs3gw.storage.core.siblings import Stamp

CHANGES = "changes"
# Removed entries keep their time. Beyond this number, the next change is a whole write.
TIMES_MAX = 1000
Json = Mapping[str, Any]
# A field and None, or a collection and one of its entries.
_Path = tuple[str, str | None]
# What changes as one: a field, an entry, or some that belong together.
_Part = dict[_Path, Any]


class Written(NamedTuple):
    """A write of a register, or the result of several; the value of a delete is None."""

    value: Json | None
    stamp: Stamp


# Its result must not depend on the order of the writes, or on how often one arrives.
Merge = Callable[[Written, Written], Written]


def later(one: Written, other: Written) -> Written:
    return other if other.stamp.order_key() > one.stamp.order_key() else one


def content_of(value: Json | None) -> Json | None:
    """Return a value without the times of its fields."""
    return value and {name: item for name, item in value.items() if name != CHANGES}


def times_of(value: Json | None) -> str:
    """Return a text that tells apart two results of merging that have the same stamp."""
    return json.dumps(value and value.get(CHANGES), sort_keys=True)


def merge_arrival(
    merge: Merge,
    current: Written,
    arriving: Written,
    last_delete: Written | None,
    earlier_values: Callable[[], Iterable[Written]],
) -> Written:
    """Merge a write, and keep what a delete has ended out of a register that was set again."""
    if arriving.value is not None:
        return merge(current, merge(last_delete, arriving) if last_delete else arriving)
    result = merge(current, arriving)
    if result.value is None or (last_delete and later(last_delete, arriving) is last_delete):
        return result
    # The delete comes after the value that follows it, which may be merged with older ones.
    again = reduce(merge, (merge(arriving, one) for one in earlier_values()), arriving)
    return result if again.value is None else again


class _State(NamedTuple):
    parts: dict[str, _Part]
    whole_hlc: int
    # Only where they differ from `whole_hlc`.
    times: dict[str, int]
    # The delete before `whole_hlc`, if a repair has told of it.
    deleted_hlc: int = 0

    def time_of(self, name: str) -> int:
        return self.times.get(name, self.whole_hlc)


@dataclass(frozen=True, slots=True, kw_only=True)
class ByField:
    """The `merge` of a kind whose values are changed with `change_register`.

    Attributes:
        collections: Mappings and lists of names whose entries change separately.
        together: Fields, and entries as `collection/entry`, that change as one, under a name.
        counter: A field that grows with each revocation. Of its part the higher count wins,
            whichever was written later.
    """

    collections: Collection[str] = ()
    together: Mapping[str, Collection[str]] = field(default_factory=dict)
    counter: str = "revoked"

    def __call__(self, one: Written, other: Written) -> Written:
        newest = later(one, other)
        if one.value is None and other.value is None:
            return newest
        if one.value is None or other.value is None:
            delete, kept = (one, other) if one.value is None else (other, one)
            return kept if self.whole_hlc(kept) > delete.stamp.hlc else delete
        for kept, ended in ((one, other), (other, one)):
            if self._state(kept).deleted_hlc > self.whole_hlc(ended):
                return kept
        state = self._joined(self._state(newest), self._state(one if newest is other else other))
        if state == self._state(newest):
            return newest
        return Written(_value_of(state, newest.stamp.hlc), newest.stamp)

    def changed(self, current: Written, before: Json, after: Json, hlc: int) -> Json:
        """Return the value to write at a time: `current` with what `after` has changed."""
        state, old, new = self._state(current), self._parts(before), self._parts(after)
        for name in old.keys() | new.keys():
            if old.get(name) != new.get(name):
                state.parts[name], state.times[name] = new.get(name, {}), hlc
        is_crowded = len(state.times) > TIMES_MAX
        return _value_of(_State(state.parts, hlc, {}) if is_crowded else state, hlc)

    def repeated(self, current: Written, hlc: int, *, deleted_hlc: int) -> Json:
        """Return the value to write at a time for those who have missed `current` or a delete."""
        state = self._state(current)
        return _value_of(state._replace(deleted_hlc=max(state.deleted_hlc, deleted_hlc)), hlc)

    def whole_hlc(self, write: Written) -> int:
        """Return the time after which a delete ends a value."""
        return self._state(write).whole_hlc

    def _joined(self, newest: _State, other: _State) -> _State:
        deleted_hlc = max(newest.deleted_hlc, other.deleted_hlc)
        joined = _State({}, max(newest.whole_hlc, other.whole_hlc), {}, deleted_hlc)
        for name in {*newest.parts, *newest.times, *other.parts, *other.times}:
            winner = max(newest, other, key=lambda state: self._rank(state, name))
            if name in winner.parts:
                joined.parts[name] = winner.parts[name]
            if winner.time_of(name) != joined.whole_hlc:
                joined.times[name] = winner.time_of(name)
        return joined

    def _rank(self, state: _State, name: str) -> tuple[int, int, str]:
        part = state.parts.get(name, {})
        count = part.get((self.counter, None))
        text = json.dumps({str(path): item for path, item in part.items()}, sort_keys=True)
        return count if isinstance(count, int) else 0, state.time_of(name), text

    def _state(self, write: Written) -> _State:
        value, hlc = write.value or {}, write.stamp.hlc
        try:
            changes = value[CHANGES]
            if changes["written_hlc"] == hlc:
                times = {str(name): min(int(at), hlc) for name, at in changes["fields_hlc"]}
                whole_hlc = min(int(changes["whole_hlc"]), hlc)
                deleted_hlc = min(int(changes.get("deleted_hlc", 0)), whole_hlc)
                return _State(self._parts(value), whole_hlc, times, deleted_hlc)
        except LookupError, TypeError, ValueError:
            pass
        return _State(self._parts(value), hlc, {})

    def _parts(self, value: Json) -> dict[str, _Part]:
        paths: _Part = {}
        for name, item in (content_of(value) or {}).items():
            paths[name, None] = item
            if name in self.collections and isinstance(item, dict | list):
                entries = item if isinstance(item, dict) else dict.fromkeys(map(str, item))
                paths[name, None] = type(item)()
                paths |= {(name, key): entry for key, entry in entries.items()}
        shared = {path: name for name, some in self.together.items() for path in some}
        parts: dict[str, _Part] = {}
        for (name, key), item in paths.items():
            path = name if key is None else f"{name}/{key}"
            parts.setdefault(shared.get(path, path), {})[name, key] = item
        return parts


def _value_of(state: _State, written_hlc: int) -> Json:
    paths = {path: item for part in state.parts.values() for path, item in part.items()}
    entries: dict[str, dict[str, Any]] = {}
    for (name, key), item in paths.items():
        if key is not None:
            entries.setdefault(name, {})[key] = item
    value = {name: item for (name, key), item in paths.items() if key is None}
    for name, found in entries.items():
        is_list = all(entry is None for entry in found.values())
        value[name] = sorted(found) if is_list else dict(sorted(found.items()))
    # The names of numbers end in "hlc", so that they are corrected after a wrong clock.
    value[CHANGES] = {
        "written_hlc": written_hlc,
        "whole_hlc": state.whole_hlc,
        "fields_hlc": sorted([name, at] for name, at in state.times.items()),
        **({"deleted_hlc": state.deleted_hlc} if state.deleted_hlc else {}),
    }
    return value
