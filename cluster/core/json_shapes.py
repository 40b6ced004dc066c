"""Checks parsed JSON against a type annotation.

Supported are `Any`, `str`, `int`, `float`, `bool`, `None`, unions, `list`, `Sequence`, `tuple`,
`dict`, `Mapping` and `TypedDict`. Unknown fields pass, because a newer release may send them.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints, is_typeddict

Validator = Callable[[Any], Any]
_SCALARS: dict[Any, tuple[tuple[type, ...], str]] = {
    str: ((str,), "a string"),
    int: ((int,), "a whole number"),
    float: ((int, float), "a number"),
    bool: ((bool,), "true or false"),
    NoneType: ((NoneType,), "null"),
}


def build_validator(shape: Any) -> Validator:
    """Return a function that returns a value of this shape, or raises `ValueError`."""
    origin, arguments = get_origin(shape), get_args(shape)
    if shape is Any or shape is object:
        return _unchanged
    if shape in _SCALARS:
        return partial(_require_type, *_SCALARS[shape])
    if is_typeddict(shape):
        fields = {name: build_validator(hint) for name, hint in get_type_hints(shape).items()}
        return partial(_validate_record, fields, shape.__required_keys__)
    if origin in (Union, UnionType):
        return partial(_validate_union, [build_validator(one) for one in arguments])
    if origin in (list, Sequence):
        return partial(_validate_list, build_validator(arguments[0]))
    if origin is tuple:
        return partial(_validate_tuple, [build_validator(one) for one in arguments])
    if origin in (dict, Mapping):
        return partial(_validate_mapping, build_validator(arguments[1]))
    raise TypeError(f"{shape} is not a shape of JSON.")


def _unchanged(value: Any) -> Any:
    return value


def _require_type(types: tuple[type, ...], description: str, value: Any) -> Any:
    if type(value) not in types:
        raise ValueError(f"expected {description}")
    return value


def _validate_record(fields: Mapping[str, Validator], required: frozenset[str], value: Any) -> Any:
    checked = dict(_require_type((dict,), "an object", value))
    for name, check in fields.items():
        if name in checked:
            try:
                checked[name] = check(checked[name])
            except ValueError as error:
                raise ValueError(f"{name}: {error}") from None
        elif name in required:
            raise ValueError(f"{name} is missing")
    return checked


def _validate_union(checks: Sequence[Validator], value: Any) -> Any:
    problems = []
    for check in checks:
        try:
            return check(value)
        except ValueError as error:
            problems.append(str(error))
    raise ValueError(", or ".join(problems))


def _validate_list(check: Validator, value: Any) -> Any:
    return [check(item) for item in _require_type((list,), "a list", value)]


def _validate_tuple(checks: Sequence[Validator], value: Any) -> Any:
    if len(_require_type((list,), "a list", value)) != len(checks):
        raise ValueError(f"expected a list of {len(checks)} items")
    return tuple(check(item) for check, item in zip(checks, value, strict=True))


def _validate_mapping(check: Validator, value: Any) -> Any:
    return {name: check(item) for name, item in _require_type((dict,), "an object", value).items()}
