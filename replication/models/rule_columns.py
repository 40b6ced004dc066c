"""Builds the Django model fields that store the options of a replication rule.

A rule says which objects of a bucket are copied to where, and an option is one setting of a rule.
`replication.core.rule_options` declares the options, and the model `BucketReplicationConfig` adds
the fields to itself. A change in this file can change the columns, and then needs a migration.
"""

from enum import StrEnum
from typing import Any

from django.core.validators import MaxValueValidator, MinValueValidator
from django.db import models

from replication.core.rule_options import OPTIONS, Option

# The largest number that a 16-bit column can store.
_SMALL_INTEGER_MAX = 2**15 - 1


def option_columns() -> dict[str, models.Field[Any, Any]]:
    """Return a model field for each option, by the option's name."""
    return {name: _column(name, option) for name, option in OPTIONS.items()}


def _column(name: str, option: Option) -> models.Field[Any, Any]:
    """Return the model field for one option. The type of the option's default selects the class."""
    # `default` is `option.default` as the column stores it: a tuple becomes a list, a rule's filter
    # of objects becomes a dict, and a member of an enum becomes its text.
    default = option.to_json(option.default)
    if isinstance(default, StrEnum):
        default = default.value
    shared_kwargs: dict[str, Any] = {"verbose_name": option.label, "help_text": option.help_text}
    # `since` names the release that added the option, and is "" for the options of release 0.5.0.
    # During an upgrade, older code inserts rows without a newer column, so the database itself must
    # supply the default (`db_default`). The option `read_through` has no `since`, but its migration
    # gave its column a `db_default` too, and the model must match that migration.
    if option.since or name == "read_through":
        shared_kwargs["db_default"] = default
    if isinstance(default, dict | list):
        # Django wants a callable here, so a JSON column's default is always an empty dict or list.
        return models.JSONField(default=type(default), blank=True, **shared_kwargs)
    # A bool is also an int, so it is tested first.
    if isinstance(default, bool):
        return models.BooleanField(default=default, **shared_kwargs)
    if isinstance(default, int):
        return _integer_class(option)(
            default=default, validators=_validators(option), **shared_kwargs
        )
    if isinstance(option.default, StrEnum):
        choices = _choices(option)
        return models.CharField(
            max_length=option.chars_max, default=default, choices=choices, **shared_kwargs
        )
    return models.CharField(
        max_length=option.chars_max, default=default, blank=True, **shared_kwargs
    )


def _choices(option: Option) -> list[tuple[str, str]]:
    """Return the stored value and the label of each choice of an option that is an enum."""
    enum_class = type(option.default)
    labels = option.choice_labels or {choice: choice.capitalize() for choice in enum_class}
    return [(str(value), label) for value, label in labels.items()]


def _integer_class(option: Option) -> type[models.IntegerField[Any, Any]]:
    """Return the smallest class of integer field that can store all values of an option."""
    if option.needs_64_bits:
        return models.PositiveBigIntegerField
    if option.maximum is not None and option.maximum <= _SMALL_INTEGER_MAX:
        return models.PositiveSmallIntegerField
    return models.PositiveIntegerField


def _validators(option: Option) -> list[MinValueValidator | MaxValueValidator]:
    """Return the validators for an option's range, which the admin's form and REST also use."""
    validators: list[MinValueValidator | MaxValueValidator] = []
    # A minimum of 0 needs no validator, because all the integer fields refuse negative numbers.
    if option.minimum:
        validators.append(MinValueValidator(option.minimum))
    if option.maximum is not None:
        validators.append(MaxValueValidator(option.maximum))
    return validators
