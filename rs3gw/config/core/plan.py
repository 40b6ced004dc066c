"""Computes the changes that make a region match a document.

Invariants: after a plan the region matches the document; then the next plan is empty; without
pruning nothing is removed; and what the document omits stays as they are.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from rs3gw.config.core.document import BadConfiguration, Document, Fields, Problem, SectionSchema

# By section, the objects that another region owns, each with the name of that region.
Homes = Mapping[str, Mapping[str, str]]


class Action(StrEnum):
    CREATE = "create"
    CHANGE = "change"
    DELETE = "delete"


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """An object to create, change or delete.

    Attributes:
        before: All of its fields now; none when it is created.
        after: All of its fields afterwards; none when it is deleted.
        secret, token, key: The secrets of a new object, set only while the change is applied.
    """

    action: Action
    kind: SectionSchema
    name: str
    before: Fields
    after: Fields
    secret: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    key: str = field(default="", repr=False)

    def new_values(self) -> Fields:
        """Return the fields to set; for a new object, those that differ from the defaults."""
        is_new = self.action == Action.CREATE
        old = self.kind.defaults_of(self.name) if is_new else self.before
        return {name: new for name, new in self.after.items() if new != old.get(name)}

    def differences(self) -> Fields:
        return {
            name: {"before": self.before.get(name), "after": value}
            for name, value in self.new_values().items()
        }

    def problem(self, reason: str, *fields: str | int) -> Problem:
        """Return a reason to refuse this change, at the place of the object or of a field."""
        return Problem(f"{self}: {reason}", (self.kind.section, self.name, *fields))

    def __str__(self) -> str:
        """Return the object's kind and name, such as `rule photos-to-eu`."""
        return f"{self.kind.noun} {self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The changes, in the order in which they are applied.

    Attributes:
        unnamed: Objects and fields that the document omits and that pruning would remove, such as
            `rule old`.
        warnings: Objects and parts of policies that will have no effect.
    """

    changes: tuple[Change, ...] = ()
    unnamed: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


def make_plan(
    current: Document,
    wanted: Document,
    kinds: Sequence[SectionSchema],
    *,
    is_pruning: bool,
    homes: Homes | None = None,
) -> Plan:
    """Return the changes that make `current` match `wanted`.

    Args:
        current: All sections, every object with all of its fields except create-only ones.
        wanted: A document as `read_document` returns it.
        kinds: In the order of creation: an object comes before those that refer to it.
        is_pruning: Whether objects are deleted that the sections of `wanted` omit.
        homes: Objects of other regions, which can be referred to but not changed.

    Raises:
        BadConfiguration: A field cannot change, or a reference would be broken.
    """
    saves: list[Change] = []
    deletes: list[Change] = []
    unnamed: list[str] = []
    for kind in kinds:
        known, named = current.get(kind.section, {}), wanted.get(kind.section)
        if named is None:
            continue
        compared = (
            _diff_object(kind, name, known.get(name), named[name]) for name in sorted(named)
        )
        saves += _sort_referenced_first(change for change in compared if change)
        left_out = sorted(known.keys() - named.keys() - kind.permanent)
        if is_pruning:
            deletes += _sort_referenced_first(
                _deletion(kind, name, known[name]) for name in left_out
            )
        else:
            unnamed += [f"{kind.noun} {name}" for name in left_out]
            unnamed += _omitted_fields(kind, known, named)
    changes = _order_by_dependency(saves, deletes, kinds)
    problems = [
        *_remote_object_problems(saves, homes or {}),
        *_immutable_field_problems(saves),
        *_dangling_references(current, changes, kinds, homes or {}),
    ]
    if problems:
        raise BadConfiguration(problems)
    return Plan(changes=changes, unnamed=tuple(unnamed))


def _omitted_fields(
    kind: SectionSchema, known: Mapping[str, Fields], named: Mapping[str, Fields]
) -> Iterable[str]:
    """Name the fields that pruning would reset."""
    for name in sorted(known.keys() & named.keys()):
        defaults = kind.defaults_of(name)
        for key in sorted(kind.reset_by_pruning() - named[name].keys()):
            if known[name].get(key, defaults[key]) != defaults[key]:
                yield f"{key} of {kind.noun} {name}"


def _diff_object(
    kind: SectionSchema, name: str, known: Fields | None, wanted: Fields
) -> Change | None:
    if known is None:
        after = {**kind.defaults_of(name), **wanted}
        return Change(action=Action.CREATE, kind=kind, name=name, before={}, after=after)
    changeable = {key: value for key, value in wanted.items() if key not in kind.create_only}
    after = {**known, **changeable}
    if {key: after[key] for key in after.keys() - kind.instructions} == known:
        return None
    return Change(action=Action.CHANGE, kind=kind, name=name, before=known, after=after)


def _deletion(kind: SectionSchema, name: str, known: Fields) -> Change:
    return Change(action=Action.DELETE, kind=kind, name=name, before=known, after={})


def _sort_referenced_first(changes: Iterable[Change]) -> list[Change]:
    """Sort the changes of a section: objects that refer to the same section come last."""

    def belongs_to_another(change: Change) -> bool:
        kind, fields = change.kind, change.after or change.before
        references = [name for name, section in kind.refers.items() if section == kind.section]
        return any(fields.get(name) != change.name for name in references)

    return sorted(changes, key=belongs_to_another)


def _order_by_dependency(
    saves: Iterable[Change], deletes: Sequence[Change], kinds: Iterable[SectionSchema]
) -> tuple[Change, ...]:
    """Order changes so that no object ever refers to a missing one.

    Kinds that nothing refers to are deleted first: they may conflict with their replacements.
    """
    needed = {section for kind in kinds for section in kind.refers.values()}
    needed |= {change.kind.section for change in deletes if change.kind.is_removed_last}
    first = [change for change in reversed(deletes) if change.kind.section not in needed]
    last = [change for change in reversed(deletes) if change.kind.section in needed]
    return (*first, *saves, *last)


def _remote_object_problems(saves: Iterable[Change], homes: Homes) -> Iterable[Problem]:
    for change in saves:
        home = homes.get(change.kind.section, {}).get(change.name)
        if home is not None:
            yield change.problem(
                f"it was created in {home}; change it in that region's configuration."
            )


def _immutable_field_problems(saves: Iterable[Change]) -> Iterable[Problem]:
    for change in saves:
        for key in change.new_values():
            if change.action == Action.CHANGE and key in change.kind.fixed:
                yield change.problem(
                    f"{key} is {change.before[key]} and cannot become "
                    f"{change.after[key]}; remove it and create a new one.",
                    key,
                )


def _dangling_references(
    current: Document, changes: Sequence[Change], kinds: Iterable[SectionSchema], homes: Homes
) -> Iterable[Problem]:
    """Report references that the changes would break."""
    after = with_changes(current, changes)
    for kind in kinds:
        for name, fields in after.get(kind.section, {}).items():
            for key, section in kind.refers.items():
                value = fields.get(key)
                is_unchanged = current.get(kind.section, {}).get(name, {}).get(key) == value
                verb, named = (
                    ("include", list(value)) if isinstance(value, list | dict) else ("is", [value])
                )
                for other in named:
                    was_missing = is_unchanged and other not in current.get(section, {})
                    exists = other in after.get(section, {}) or other in homes.get(section, {})
                    if not exists and not was_missing:
                        problem = f"its {key} {verb} {other}, which is not in {section}"
                        yield Problem(f"{kind.noun} {name}: {problem}.", (kind.section, name, key))


def with_changes(current: Document, changes: Iterable[Change]) -> dict[str, dict[str, Fields]]:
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
