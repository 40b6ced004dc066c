"""A configuration as a value: sections of named objects, each with its fields.

A document changes only what it names: an omitted field of an existing object stays as it is, and
one of a new object gets its default. Pruning also resets omitted fields, except the *kept* ones. A
*create-only* field counts only when the object is created.

An omitted section is not changed.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from rs3gw.common import typed_fields
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.json_text import Path
from rs3gw.common.typed_fields import UnreadableField

Fields = Mapping[str, Any]
Document = Mapping[str, Mapping[str, Fields]]
# Takes the name of an object and what the document says of it.
_Reader = Callable[[object, object], Fields]

PROBLEMS_MAX = 20
_TYPES = {
    bool: "true or false",
    int: "a whole number",
    str: "text; put it in quotes",
    list: "a list",
    dict: "an object with fields",
}


class Problem(NamedTuple):
    """A reason to refuse a configuration, and its path in the document."""

    text: str
    path: Path = ()


class BadConfiguration(Rs3gwError):
    """A configuration is invalid; the message has a line for each reason."""

    code = "BadConfiguration"

    def __init__(self, problems: Iterable[Problem | str]) -> None:
        self.problems = [Problem(one) if isinstance(one, str) else one for one in problems]
        # Messages quote the document, which may contain control characters.
        lines = ["".join(c if c.isprintable() else "?" for c in one.text) for one in self.problems]
        if len(lines) > PROBLEMS_MAX:
            lines = [*lines[:PROBLEMS_MAX], f"and {len(lines) - PROBLEMS_MAX} more"]
        super().__init__("\n".join(lines))


class BadField(ValueError):
    """A field of an object is invalid; `path` locates the value within the object."""

    def __init__(self, reason: str, *path: str | int) -> None:
        super().__init__(reason)
        self.path = path


@dataclass(frozen=True, slots=True, kw_only=True)
class SectionSchema:
    """The schema of the objects of a section.

    Attributes:
        section: Name of the section, such as `rules`.
        noun: What messages call one object, such as `rule`.
        defaults: Every field with its default, which also gives its type.
        default_to_name: Fields whose default is the object's name.
        kept: Fields that stay as they are when they are left out, even by a plan that prunes.
        is_exported_whole: Whether an export also names the fields that have their default.
        not_exported: Kept fields that an export leaves out.
        create_only: Fields that count only when the object is created.
        instructions: Fields that say how to make a change. They are not stored, and cause none.
        fixed: Fields that cannot change afterwards, and stay when they are left out.
        refers: Fields that name an object, and the section that it is in.
        is_removed_last: Other objects use these, by settings that are not in the file.
        permanent: Objects that are never removed.
        only_name: The name of its object, if it can have only one.
        check: Given a name and all fields, returns them normalized; raises ValueError or
            Rs3gwError, with the reason, if they are invalid.
    """

    section: str
    noun: str
    defaults: Fields
    default_to_name: frozenset[str] = frozenset()
    kept: frozenset[str] = frozenset()
    is_exported_whole: bool = False
    not_exported: frozenset[str] = frozenset()
    create_only: frozenset[str] = frozenset()
    instructions: frozenset[str] = frozenset()
    fixed: frozenset[str] = frozenset()
    refers: Mapping[str, str] = field(default_factory=dict)
    is_removed_last: bool = False
    permanent: frozenset[str] = frozenset()
    only_name: str = ""
    check: Callable[[str, Fields], Fields] = lambda name, fields: fields

    def defaults_of(self, name: str) -> dict[str, Any]:
        return {**self.defaults, **dict.fromkeys(self.default_to_name, name)}

    def reset_by_pruning(self) -> set[str]:
        """Return the fields that get their default if a plan prunes and they are left out."""
        return self.defaults.keys() - self.kept - self.create_only - self.fixed


def read_document(
    given: object,
    kinds: Iterable[SectionSchema],
    current: Document | None = None,
    *,
    is_pruning: bool = False,
) -> dict[str, dict[str, Fields]]:
    """Return the fields that parsed JSON or YAML sets, normalized, or raise `BadConfiguration`.

    An object is checked together with the fields that it keeps from `current`.
    """
    known = {kind.section: kind for kind in kinds}
    if not isinstance(given, dict):
        raise BadConfiguration([f"A configuration has sections: {', '.join(known)}."])
    problems: list[Problem] = []
    document: dict[str, dict[str, Fields]] = {}
    for section, objects in given.items():
        if section not in known:
            text = f"{section}: there is no such section, only {', '.join(known)}."
            problems.append(Problem(text, (section,)))
        elif not isinstance(objects, dict | None):
            problems.append(
                Problem(f"{section}: expected names, each with its fields.", (section,))
            )
        elif advice := _advice_if_name_is_missing(known[section], objects or {}):
            problems.append(Problem(f"{section}: {advice}", (section,)))
        else:
            stored = (current or {}).get(section, {})
            read = partial(_read_object, known[section], stored, is_pruning=is_pruning)
            document[section] = _read_section(known[section], objects or {}, read, problems)
    if problems:
        raise BadConfiguration(problems)
    return document


def _advice_if_name_is_missing(kind: SectionSchema, objects: Mapping[Any, Any]) -> str:
    """Return advice if a field stands where the name of an object belongs; otherwise ""."""
    for key, value in objects.items():
        if key in kind.defaults and not isinstance(value, dict | None):
            name = kind.only_name or "NAME"
            example = f"{kind.section}: {{{name}: {{{key}: ...}}}}"
            return f"`{name}:` is missing above the field {key}. Write `{example}`."
    return ""


def _read_section(
    kind: SectionSchema, objects: Mapping[Any, Any], read: _Reader, problems: list[Problem]
) -> dict[str, Fields]:
    section: dict[str, Fields] = {}
    for name, given in objects.items():
        path: Path = ()
        try:
            section[name] = read(name, given)
            continue
        except BadField as error:
            reason, path = str(error), error.path
        except (Rs3gwError, ValueError) as error:
            reason = str(error)
            if isinstance(given, dict) and len(problems) < PROBLEMS_MAX:
                path = _find_invalid_field(given, reason, partial(_is_valid, read, name))
        except RecursionError:
            reason = "values are nested too deeply"
        text = f"{kind.noun} {name}: {reason.rstrip('.')}."
        problems.append(Problem(text, (kind.section, name, *path)))
    return section


def _is_valid(read: _Reader, name: str, given: Fields) -> bool:
    try:
        read(name, given)
    except Rs3gwError, ValueError, RecursionError:
        return False
    return True


def _find_invalid_field(given: Fields, reason: str, is_valid: Callable[[Fields], bool]) -> Path:
    """Find the invalid field, for checks that only give a reason.

    It is a field without which the object is valid, or else one that the reason names.
    """
    words = re.findall(r"\w+", reason)
    named = [word for word in words if word in given]
    for name in dict.fromkeys([*named, *given]):
        if is_valid({key: value for key, value in given.items() if key != name}):
            inner = given[name] if isinstance(given[name], dict) else {}
            return (name, *[word for word in words if word in inner][:1])
    return tuple(named[:1])


def _read_object(
    kind: SectionSchema,
    stored: Mapping[str, Fields],
    name: object,
    given: object,
    *,
    is_pruning: bool,
) -> Fields:
    if not isinstance(name, str):
        raise BadField("a name must be text; put it in quotes")
    if not isinstance(given, dict | None):
        raise BadField(f"give one or more of the fields {', '.join(kind.defaults)}")
    values = coerce_fields(given or {}, kind.defaults)
    reset = kind.reset_by_pruning() if is_pruning or name not in stored else set()
    unchecked = reset | kind.not_exported
    staying = {key: value for key, value in stored.get(name, {}).items() if key not in unchecked}
    full = kind.check(name, {**kind.defaults_of(name), **staying, **values})
    return {key: value for key, value in full.items() if key in values or key in reset}


def coerce_fields(given: Fields, defaults: Fields, *path: str) -> dict[str, Any]:
    """Return fields with defaults for nulls, and numbers and booleans for text such as `5 GiB`.

    Raises:
        BadField: A field is unknown or has a wrong value; its path begins with `path`.
    """
    values = {}
    for name, value in given.items():
        if name not in defaults:
            reason = f"there is no field {name}; the fields are {', '.join(defaults)}"
            raise BadField(reason, *path, name)
        kind = type(defaults[name])
        try:
            values[name] = defaults[name] if value is None else _coerce_value(name, value, kind)
        except UnreadableField as error:
            raise BadField(str(error), *path, *error.path) from None
        if type(values[name]) is not kind:
            raise BadField(f"{name} must be {_TYPES[kind]}", *path, name)
    return values


def _coerce_value(name: str, value: Any, kind: type) -> Any:
    if (kind is int and type(value) is str) or (kind is bool and type(value) in (str, int)):
        return typed_fields.read(name, str(value), kind)
    return typed_fields.parse_nested_numbers(name, value)


def write_document(
    document: Document, kinds: Iterable[SectionSchema]
) -> dict[str, dict[str, Fields]]:
    """Return a document without the default values that its sections leave out."""
    return {
        kind.section: {
            name: _without_defaults(kind, name, fields)
            for name, fields in sorted(document[kind.section].items())
        }
        for kind in kinds
        if kind.section in document
    }


def _without_defaults(kind: SectionSchema, name: str, fields: Fields) -> Fields:
    defaults = kind.defaults_of(name)
    keys = [key for key in defaults if key in fields and key not in kind.not_exported]
    return {
        key: fields[key] for key in keys if kind.is_exported_whole or fields[key] != defaults[key]
    }
