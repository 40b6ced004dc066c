"""Computes the changes that make a region match a document.

Laws: carrying a plan out leads to what the document says; then the next plan is empty; without
pruning nothing is removed; and objects that the document omits stay as they are.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from types import MappingProxyType

from rs3gw.config.core.document import BadConfiguration, Document, Fields, Kind

Others = Mapping[str, Mapping[str, str]]
NO_OTHERS: Others = MappingProxyType({})


class Action(StrEnum):
    """What happens to an object."""

    CREATE = "create"
    CHANGE = "change"
    DELETE = "delete"


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """An object to create, change or delete.

    Attributes:
        before: All of its fields now; none when it is created.
        after: All of its fields afterwards; none when it is deleted.
    """

    action: Action
    kind: Kind
    name: str
    before: Fields
    after: Fields

    def news(self) -> Fields:
        """Return the fields to set; for a new object, those that differ from the defaults."""
        is_new = self.action == Action.CREATE
        old = self.kind.defaults_of(self.name) if is_new else self.before
        return {name: new for name, new in self.after.items() if new != old.get(name)}

    def __str__(self) -> str:
        """Return the object's kind and name, such as `rule photos-to-eu`."""
        return f"{self.kind.noun} {self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The changes, in the order in which they are applied.

    Attributes:
        changes: Each object that differs.
        unnamed: Objects that the document does not name and that stay, as `rule old`.
    """

    changes: tuple[Change, ...] = ()
    unnamed: tuple[str, ...] = ()


def make_plan(
    current: Document,
    wanted: Document,
    kinds: Sequence[Kind],
    *,
    is_pruning: bool,
    others: Others = NO_OTHERS,
) -> Plan:
    """Return what must change so that `current` becomes what `wanted` says.

    Args:
        current: All sections, every object with all of its fields except create-only ones.
        wanted: A document as `read_document` returns it.
        kinds: In the order in which objects are made: what is referred to comes first.
        is_pruning: Whether objects of its sections that `wanted` does not name are removed.
        others: By section, the objects that another region owns, with its name. They can be
            referred to and not changed.

    Raises:
        BadConfiguration: A field cannot change, or something would refer to what is not there.
    """
    saves: list[Change] = []
    deletes: list[Change] = []
    unnamed: list[str] = []
    for kind in kinds:
        known, named = current.get(kind.section, {}), wanted.get(kind.section)
        if named is None:
            continue
        found = (_compare(kind, name, known.get(name), named[name]) for name in sorted(named))
        saves += _accounts_first(change for change in found if change)
        left_out = sorted(known.keys() - named.keys() - kind.permanent)
        if is_pruning:
            deletes += _accounts_first(_removal(kind, name, known[name]) for name in left_out)
        else:
            unnamed += [f"{kind.noun} {name}" for name in left_out]
    changes = _in_order(saves, deletes, kinds)
    problems = [
        *_changes_of_others(saves, others),
        *_changes_of_fixed(saves),
        *_dangling(current, changes, kinds, others),
    ]
    if problems:
        raise BadConfiguration(problems)
    return Plan(changes=changes, unnamed=tuple(unnamed))


def _compare(kind: Kind, name: str, known: Fields | None, said: Fields) -> Change | None:
    if known is None:
        after = {**kind.defaults_of(name), **said}
        return Change(action=Action.CREATE, kind=kind, name=name, before={}, after=after)
    after = {**known, **{key: value for key, value in said.items() if key not in kind.create_only}}
    if after == known:
        return None
    return Change(action=Action.CHANGE, kind=kind, name=name, before=known, after=after)


def _removal(kind: Kind, name: str, known: Fields) -> Change:
    return Change(action=Action.DELETE, kind=kind, name=name, before=known, after={})


def _accounts_first(changes: Iterable[Change]) -> list[Change]:
    """Sort the changes of a section: objects that refer to others in it come last."""

    def belongs_to_another(change: Change) -> bool:
        kind, fields = change.kind, change.after or change.before
        own = [field for field, section in kind.refers.items() if section == kind.section]
        return any(fields.get(field) != change.name for field in own)

    return sorted(changes, key=belongs_to_another)


def _in_order(
    saves: Iterable[Change], deletes: Sequence[Change], kinds: Iterable[Kind]
) -> tuple[Change, ...]:
    """Order changes so that no object ever refers to a missing one.

    Kinds that nothing refers to are deleted first: they may conflict with their replacements.
    """
    needed = {section for kind in kinds for section in kind.refers.values()}
    needed |= {change.kind.section for change in deletes if change.kind.is_removed_last}
    first = [change for change in reversed(deletes) if change.kind.section not in needed]
    last = [change for change in reversed(deletes) if change.kind.section in needed]
    return (*first, *saves, *last)


def _changes_of_others(saves: Iterable[Change], others: Others) -> Iterable[str]:
    for change in saves:
        home = others.get(change.kind.section, {}).get(change.name)
        if home is not None:
            yield f"{change}: it was made in {home}; change it in that region's configuration."


def _changes_of_fixed(saves: Iterable[Change]) -> Iterable[str]:
    for change in saves:
        for field in change.news():
            if change.action == Action.CHANGE and field in change.kind.fixed:
                yield (
                    f"{change}: {field} is {change.before[field]} and cannot become "
                    f"{change.after[field]}; remove it and make a new one."
                )


def _dangling(
    current: Document, changes: Sequence[Change], kinds: Iterable[Kind], others: Others
) -> Iterable[str]:
    """Report references that the changes would break."""
    after = carry_out(current, changes)
    for kind in kinds:
        for name, fields in after.get(kind.section, {}).items():
            for field, section in kind.refers.items():
                value = fields.get(field)
                was_so = current.get(kind.section, {}).get(name, {}).get(field) == value
                verb, named = ("include", value) if isinstance(value, list) else ("is", [value])
                for other in named:
                    was_missing = was_so and other not in current.get(section, {})
                    is_there = other in after.get(section, {}) or other in others.get(section, {})
                    if not is_there and not was_missing:
                        problem = f"its {field} {verb} {other}, which is not in {section}"
                        yield f"{kind.noun} {name}: {problem}."


def carry_out(current: Document, changes: Iterable[Change]) -> dict[str, dict[str, Fields]]:
    """Return a document with the changes applied."""
    after = {section: dict(objects) for section, objects in current.items()}
    for change in changes:
        section = after.setdefault(change.kind.section, {})
        if change.action == Action.DELETE:
            del section[change.name]
        else:
            create_only = change.kind.create_only
            section[change.name] = {k: v for k, v in change.after.items() if k not in create_only}
    return after
