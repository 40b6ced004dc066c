"""Reads typed settings from the environment; a bad value stops the start.

`NAME_FILE` may name a file with the value of `NAME`, as for container secrets; setting both is an
error. An empty variable counts as not set, because compose files and charts pass empty variables
for values that were left out. The values are recorded so that operators can see them, except those
of secrets.
"""

import codecs
import functools
import os
import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Concatenate

from rs3gw.common import path_checks, typed_fields, typed_values
from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import BOM, decode_text

# Variables of the remote command line.
_CLIENT_VARIABLES = ("RS3GW_URL", "RS3GW_TOKEN")
_KUBERNETES_SERVICE = re.compile(r"_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP)")


@dataclass(frozen=True, slots=True)
class Reading:
    """A variable as it was read last.

    Attributes:
        kind: Which helper read it: `str`, `secret`, `bool`, `int`, `float`, `duration`, `size`,
            `list` or `choice`.
        value: The parsed value; for a secret only whether it is set.
        origin: `environment`, `file`, `region` or `default`.
    """

    name: str
    kind: str
    value: object
    origin: str


_readings: dict[str, Reading] = {}
_region_values: dict[str, str] = {}


def set_region_defaults(values: Mapping[str, str]) -> None:
    """Use the region's values for variables that are not set on this node."""
    _region_values.clear()
    _region_values.update(values)


def is_set(name: str) -> bool:
    """Return whether a variable has a value on this node itself, whatever its region has."""
    return bool(os.environ.get(name) or os.environ.get(f"{name}_FILE"))


def recorded_reads() -> tuple[Reading, ...]:
    """Return all variables that were read, in that order."""
    return tuple(_readings.values())


def unknown_variables() -> dict[str, str]:
    """Return variables that no setting reads, each with the likely name or ""."""
    known = {name + end for name in (*_readings, *_CLIENT_VARIABLES) for end in ("", "_FILE")}
    found = {
        name: get_close_matches(name, known, n=1, cutoff=0.8)
        for name, value in sorted(os.environ.items())
        if name.startswith("RS3GW_")
        and name not in known
        and not _is_kubernetes_variable(name, value)
    }
    return {name: likely[0] if likely else "" for name, likely in found.items()}


def empty_variable_warnings() -> list[str]:
    """Return a warning for each setting that was given as empty, and so has got another value.

    An empty variable is often a mistake, such as `${MODE}` in a compose file while `MODE` is not
    defined. A setting whose default is empty too gets no warning, because it is as it was given.
    """
    return [
        f"{reading.name} is empty, which counts as not set, so its value is {reading.value}. "
        "Give it a value, or remove it."
        for reading in _readings.values()
        if reading.kind != "secret"
        and reading.value not in ("", [])
        and _is_given_as_empty(reading.name)
    ]


def _is_given_as_empty(name: str) -> bool:
    """Return whether a variable, its `NAME_FILE` or the file that it names is there but empty."""
    if file_name := os.environ.get(f"{name}_FILE"):
        # Only a regular file can be read again: a pipe would wait for another writer.
        with suppress(SettingError, OSError):
            return path_checks.is_file(file_name) and not raw_value(name)
        return False
    return not is_set(name) and (name in os.environ or f"{name}_FILE" in os.environ)


def _is_kubernetes_variable(name: str, value: str) -> bool:
    """Return whether Kubernetes has set a variable to announce a service."""
    return bool(_KUBERNETES_SERVICE.search(name)) or value.startswith(("tcp://", "udp://"))


def _record_reads[**Params, Result](
    read: Callable[Concatenate[str, Params], Result],
) -> Callable[Concatenate[str, Params], Result]:
    """Make a helper record the value that it reads."""
    kind = read.__name__.removeprefix("env")

    @functools.wraps(read)
    def record(name: str, /, *args: Params.args, **kwargs: Params.kwargs) -> Result:
        value = read(name, *args, **kwargs)
        shown = bool(value) if kind == "secret" else value
        _readings[name] = Reading(name, kind, shown, _origin_of(name))
        return value

    return record


def _origin_of(name: str) -> str:
    if os.environ.get(f"{name}_FILE"):
        return "file"
    if os.environ.get(name):
        return "environment"
    return "region" if name in _region_values else "default"


def secrets_with_bom(*names: str) -> list[str]:
    """Return secrets with the byte order marks of their files, as releases before 0.2 used them."""
    files = [Path(os.environ.get(f"{name}_FILE") or os.devnull) for name in names]
    marked = [file for file in files if file.read_bytes()[:3] == codecs.BOM_UTF8]
    return [BOM + decode_text(file.read_bytes()).strip() for file in marked]


def raw_value(name: str) -> str | None:
    """Return the variable's text, that of the file named by `NAME_FILE`, or the region's.

    Raises:
        SettingError: Both are given, or the file cannot be read.
    """
    value = os.environ.get(name)
    file_name = os.environ.get(f"{name}_FILE")
    if not file_name:
        return value or _region_values.get(name)
    if value:
        raise SettingError(f"{name}_FILE", file_name, f"give {name} or {name}_FILE, not both")
    try:
        return decode_text(Path(file_name).read_bytes()).strip()
    except (OSError, UnicodeDecodeError) as error:
        raise SettingError(f"{name}_FILE", file_name, f"the file cannot be read: {error}") from None


@_record_reads
def envstr(name: str, default: str = "", *, pattern: str = "", allowed: str = "") -> str:
    """Return text that matches the whole of `pattern`, when one is given."""
    value = raw_value(name)
    if value is None:
        return default
    if pattern and not re.fullmatch(pattern, value):
        raise SettingError(name, value, allowed or f"it must match {pattern}")
    return value


@_record_reads
def envsecret(name: str, *, bytes_min: int = 16) -> str:
    """Return a secret of at least `bytes_min` bytes, or "" when it is not set."""
    value = raw_value(name)
    if value is not None and len(value.encode()) < bytes_min:
        raise SettingError(name, "(hidden)", f"it must be at least {bytes_min} bytes long")
    return value or ""


@_record_reads
def envbool(name: str, *, default: bool = False) -> bool:
    """Return a truth value: true/false, yes/no, on/off, 1/0."""
    value = raw_value(name)
    if value is None:
        return default
    try:
        return typed_values.boolean(value)
    except typed_values.Unreadable:
        allowed = "it must be one of true, false, yes, no, on, off, 1, 0"
        raise SettingError(name, value, allowed) from None


def _read_number[Number: (int, float)](
    name: str, default: Number, read: Callable[[str], Number], span: tuple[float, float], what: str
) -> Number:
    """Return a variable as `read` reads it; `what` describes the values within `span`."""
    value = raw_value(name)
    if value is None:
        return default
    try:
        number = read(value)
    except typed_values.Unreadable as error:
        raise SettingError(name, value, f"it must be {what}. {error}") from None
    if not span[0] <= number <= span[1]:
        raise SettingError(name, value, f"it must be {what}")
    return number


@_record_reads
def envint(name: str, default: int, *, minimum: int, maximum: int) -> int:
    """Return a whole number in [minimum, maximum], in the unit that its name may end in."""
    unit = typed_fields.unit_of(name) or typed_fields.COUNT
    what = f"a whole number from {minimum} to {maximum}"
    return _read_number(name, default, unit.whole_number, (minimum, maximum), what)


@_record_reads
def envfloat(name: str, default: float, *, minimum: float, maximum: float) -> float:
    """Return a number in [minimum, maximum], such as 0.5."""
    what = f"a number from {minimum:g} to {maximum:g}"
    return _read_number(name, default, typed_fields.NUMBER.number, (minimum, maximum), what)


@_record_reads
def envduration(name: str, default_seconds: float, *, minimum: float, maximum: float) -> float:
    """Return seconds, from a number of seconds or a duration such as `5 min`."""
    read, what = (
        typed_fields.SETTING_SECONDS.number,
        f"a duration from {minimum:g}s to {maximum:g}s",
    )
    return _read_number(name, default_seconds, read, (minimum, maximum), what)


@_record_reads
def envsize(name: str, default_bytes: int, *, minimum: int, maximum: int) -> int:
    """Return bytes, from a size such as `5 GiB`; or a rate, if the name ends in that unit."""
    is_rate = typed_fields.unit_of(name) == typed_fields.RATE
    unit = typed_fields.SETTING_RATE if is_rate else typed_fields.BYTES
    what = f"a size from {minimum} to {maximum} {unit.name}"
    return _read_number(name, default_bytes, unit.whole_number, (minimum, maximum), what)


@_record_reads
def envlist(name: str, *, pattern: str = ".+", allowed: str = "") -> list[str]:
    """Return a comma-separated list without empty items; each matches `pattern`."""
    items = [item.strip() for item in (raw_value(name) or "").split(",") if item.strip()]
    for item in items:
        if not re.fullmatch(pattern, item):
            raise SettingError(name, item, allowed or f"each item must match {pattern}")
    return items


@_record_reads
def envchoice(name: str, default: str, choices: Collection[str]) -> str:
    """Return one of `choices`, compared in lower case."""
    value = (raw_value(name) or default).strip().lower()
    if value not in choices:
        raise SettingError(name, value, f"it must be one of {', '.join(sorted(choices))}")
    return value


def require_both(**values: str) -> None:
    """Check that two settings are both set, or neither.

    Raises:
        SettingError: One is missing.
    """
    missing = [name for name, value in values.items() if not value]
    if len(missing) == 1:
        why = f"give both {' and '.join(values)}, or neither: they belong together"
        raise SettingError(missing[0], "", why)
