"""A configuration as a value: sections of named objects, each with its fields.

A document describes each object completely: an omitted field gets its default. There are two
exceptions. An omitted *kept* field stays as it is, because S3 clients set it too. A *create-only*
field counts only when the object is created.

An omitted section is not changed.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from rs3gw.common.errors import Rs3gwError

Fields = Mapping[str, Any]
Document = Mapping[str, Mapping[str, Fields]]

PROBLEMS_MAX = 20
_TYPES = {
    bool: "true or false",
    int: "a whole number",
    str: "text; put it in quotes",
    list: "a list",
    dict: "an object with fields",
}


class BadConfiguration(Rs3gwError):
    """A configuration is invalid; the message has a line for each reason."""

    code = "BadConfiguration"

    def __init__(self, problems: Iterable[str]) -> None:
        # Messages quote the document, which may contain control characters.
        lines = ["".join(c if c.isprintable() else "?" for c in line) for line in problems]
        more = len(lines) - PROBLEMS_MAX
        super().__init__("\n".join(lines[:PROBLEMS_MAX] + [f"and {more} more"] * (more > 0)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """What the objects of a section look like.

    Attributes:
        section: Name of the section, such as `rules`.
        noun: What messages call one object, such as `rule`.
        defaults: Every field with its default, which also gives its type.
        default_to_name: Fields whose default is the object's name.
        kept: Fields that stay as they are when they are left out.
        create_only: Fields that count only when the object is created.
        fixed: Fields that cannot change afterwards, and stay when they are left out.
        refers: Fields that name an object, and the section that it is in.
        is_removed_last: Other objects use these, by settings that are not in the file.
        permanent: Objects that are never removed.
        check: Given a name and all fields, returns them normalized; raises ValueError or
            Rs3gwError, with the reason, if they are invalid.
    """

    section: str
    noun: str
    defaults: Fields
    default_to_name: frozenset[str] = frozenset()
    kept: frozenset[str] = frozenset()
    create_only: frozenset[str] = frozenset()
    fixed: frozenset[str] = frozenset()
    refers: Mapping[str, str] = field(default_factory=dict)
    is_removed_last: bool = False
    permanent: frozenset[str] = frozenset()
    check: Callable[[str, Fields], Fields] = lambda name, fields: fields

    def defaults_of(self, name: str) -> dict[str, Any]:
        return {**self.defaults, **dict.fromkeys(self.default_to_name, name)}


def read_document(given: object, kinds: Iterable[Kind]) -> dict[str, dict[str, Fields]]:
    """Return parsed JSON or YAML with normalized values, or raise `BadConfiguration`."""
    known = {kind.section: kind for kind in kinds}
    if not isinstance(given, dict):
        raise BadConfiguration([f"A configuration has sections: {', '.join(known)}."])
    problems: list[str] = []
    document: dict[str, dict[str, Fields]] = {}
    for section, objects in given.items():
        if section not in known:
            problems.append(f"{section}: there is no such section, only {', '.join(known)}.")
        elif not isinstance(objects, dict | None):
            problems.append(f"{section}: expected names, each with its fields.")
        else:
            document[section] = _read_section(known[section], objects or {}, problems)
    if problems:
        raise BadConfiguration(problems)
    return document


def _read_section(kind: Kind, objects: Mapping[Any, Any], problems: list[str]) -> dict[str, Fields]:
    section: dict[str, Fields] = {}
    for name, given in objects.items():
        try:
            section[name] = _read_object(kind, name, given)
        except (Rs3gwError, ValueError) as error:
            reason = error.message if isinstance(error, Rs3gwError) else str(error)
            problems.append(f"{kind.noun} {name}: {reason.rstrip('.')}.")
        except RecursionError:
            problems.append(f"{kind.noun} {name}: values are nested too deeply.")
    return section


def _read_object(kind: Kind, name: object, given: object) -> Fields:
    if not isinstance(name, str):
        raise ValueError("a name must be text; put it in quotes")
    if not isinstance(given, dict | None):
        raise ValueError(f"give one or more of the fields {', '.join(kind.defaults)}")
    values = typed(given or {}, kind.defaults)
    full = kind.check(name, {**kind.defaults_of(name), **values})
    optional = (kind.kept | kind.create_only | kind.fixed) - values.keys()
    return {key: value for key, value in full.items() if key not in optional}


def typed(given: Fields, defaults: Fields) -> dict[str, Any]:
    """Replace nulls with defaults; raise `ValueError` for an unknown field or a wrong type."""
    values = dict(given)
    for name, value in values.items():
        if name not in defaults:
            raise ValueError(f"there is no field {name}; the fields are {', '.join(defaults)}")
        default = defaults[name]
        if value is None:
            values[name] = default
        elif type(value) is not type(default):
            raise ValueError(f"{name} must be {_TYPES[type(default)]}")
    return values


def write_document(document: Document, kinds: Iterable[Kind]) -> dict[str, dict[str, Fields]]:
    """Return a document without the fields that have their default."""
    return {
        kind.section: {
            name: _without_defaults(kind, name, fields)
            for name, fields in sorted(document[kind.section].items())
        }
        for kind in kinds
        if kind.section in document
    }


def _without_defaults(kind: Kind, name: str, fields: Fields) -> Fields:
    defaults = kind.defaults_of(name)
    return {key: fields[key] for key in defaults if key in fields and fields[key] != defaults[key]}
