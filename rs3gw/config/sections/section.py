"""The interface of a section: it reads its objects, and changes them as REST does."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from django.core.exceptions import ValidationError
from django.db.models import Model

from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.core.plan import Change

# Names the variable that holds the secret of a new object.
SECRET = "secret_from_env"  # noqa: S105  (the name of a field)


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """A change to apply, with its author.

    Attributes:
        secret: The secret of an object that is made; "" where there is none.
    """

    change: Change
    secret: str = field(default="", repr=False)
    author: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """A section of the configuration.

    Attributes:
        kind: What its objects look like.
        right: The Django permission needed to change them.
        read: Returns all of them by name, without their create-only fields.
        save: Creates or changes one.
        remove: Removes one.
        others: Returns those that a paired region shares and looks after, with its name.
        needs_secret: Returns whether a new object must name a secret, if its kind has one.
    """

    kind: Kind
    right: str
    read: Callable[[], Mapping[str, Fields]]
    save: Callable[[Order], None]
    remove: Callable[[Order], None]
    others: Callable[[], Mapping[str, str]] = dict
    needs_secret: Callable[[Fields], bool] = lambda fields: True


def plain(value: Any) -> Any:
    """Return a value as JSON gives it: lists for tuples, texts for members of enumerations."""
    return json.loads(json.dumps(value))


def text_of(value: Mapping[str, Any]) -> str:
    """Return an object as the shortest JSON text, for documents whose length is limited."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def sorted_names(fields: Fields, *lists: str) -> dict[str, list[str]]:
    """Return fields that are lists of names, sorted and without duplicates."""
    for name in lists:
        if not all(isinstance(each, str) for each in fields[name]):
            raise ValueError(f"{name} is a list of names; put numbers into quotes")
    return {name: sorted(set(fields[name])) for name in lists}


def without_defaults(value: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields that differ from their defaults."""
    return {name: found for name, found in value.items() if found != defaults.get(name)}


def check_fields(row: Model, names: set[str]) -> None:
    """Check values by the fields of a model, as forms and REST do.

    Raises:
        ValueError: A value is invalid; the message names it.
    """
    try:
        row.clean_fields(exclude={field.name for field in row._meta.fields} - names)
    except ValidationError as error:
        name, reasons = next(iter(error.message_dict.items()))
        raise ValueError(f"{name}: {reasons[0]}") from None
