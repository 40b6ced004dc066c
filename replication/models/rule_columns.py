"""Builds the Django model fields that store the options of a replication rule.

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


def option_columns() -> dict[str, "models.Field[Any, Any]"]:
    """Return a model field for each option, by the option's name."""
    return {name: _column(name, option) for name, option in OPTIONS.items()}


def _column(name: str, option: Option) -> "models.Field[Any, Any]":
    """Return the model field for one option. The type of the option's default selects the class."""
    default = option.to_json(option.default)
    if isinstance(default, StrEnum):
        default = default.value
    common: dict[str, Any] = {"verbose_name": option.label, "help_text": option.help_text}
    # `since` names the release that added an option after 0.5.0. Code from before that release
    # inserts rows without the column, so the database must fill the column in. The option
    # `read_through` has no `since`, but its migration has such a default too.
    if option.since or name == "read_through":
        common["db_default"] = default
    if isinstance(default, dict | list):
        return models.JSONField(default=type(default), blank=True, **common)
    if isinstance(default, bool):
        return models.BooleanField(default=default, **common)
    if isinstance(default, int):
        return _integer_class(option)(default=default, validators=_validators(option), **common)
    if isinstance(option.default, StrEnum):
        capitalized = {choice: choice.capitalize() for choice in type(option.default)}
        labels = option.choice_labels or capitalized
        choices = [(str(value), label) for value, label in labels.items()]
        return models.CharField(
            max_length=option.chars_max, default=default, choices=choices, **common
        )
    return models.CharField(max_length=option.chars_max, default=default, blank=True, **common)


def _integer_class(option: Option) -> "type[models.IntegerField[Any, Any]]":
    """Return the smallest class of integer field that can store all values of an option."""
    if option.needs_64_bits:
        return models.PositiveBigIntegerField
    if option.maximum is not None and option.maximum <= _SMALL_INTEGER_MAX:
        return models.PositiveSmallIntegerField
    return models.PositiveIntegerField


def _validators(option: Option) -> list[MinValueValidator | MaxValueValidator]:
    """Return the validators for an option's range, which the admin's form and REST also use."""
    validators: list[MinValueValidator | MaxValueValidator] = []
    if option.minimum:
        validators.append(MinValueValidator(option.minimum))
    if option.maximum is not None:
        validators.append(MaxValueValidator(option.maximum))
    return validators
