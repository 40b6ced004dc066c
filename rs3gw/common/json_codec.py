"""Converts between parsed JSON and typed values, for registers and for requests between nodes.

A newer release may send fields that this one does not know. A dataclass ignores them, and a
`TypedDict` keeps them, so that they survive a change of its other fields.
"""

from typing import Annotated, Any, cast

import msgspec

# What every database can store.
Text = Annotated[str, msgspec.Meta(pattern=r"\A[^\x00\ud800-\udfff]*\Z")]
Count = Annotated[int, msgspec.Meta(ge=0, lt=2**53)]
Amount = Annotated[float, msgspec.Meta(ge=0, lt=2**53)]


def check_shape(shape: object) -> None:
    """Raise `TypeError` for a type that JSON cannot be converted to."""
    msgspec.json.Decoder(shape)


def decode[T](shape: type[T], value: object) -> T:
    """Return parsed JSON as a value of a type; raises `ValueError` that names the wrong field."""
    try:
        return cast("T", _with_unknown_fields(msgspec.convert(value, shape), value))
    except msgspec.ValidationError as error:
        raise ValueError(str(error)) from None


def encode(value: object) -> Any:
    """Return a typed value as `json.loads` would, so that it equals its stored form."""
    return _with_lists(msgspec.to_builtins(value))


def _with_lists(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_lists(one) for name, one in value.items()}
    return list(map(_with_lists, value)) if isinstance(value, list | tuple) else value


def _with_unknown_fields(typed: Any, sent: Any) -> Any:
    if typed is sent or typed == sent:
        return typed
    if isinstance(typed, dict):
        return {**sent, **{n: _with_unknown_fields(one, sent[n]) for n, one in typed.items()}}
    if isinstance(typed, list):
        return list(map(_with_unknown_fields, typed, sent, strict=False))
    return typed
