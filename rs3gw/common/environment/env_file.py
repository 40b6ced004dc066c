"""Reads `RS3GW_ENV_FILE`: lines of `NAME=value`.

Values are literal, including `$`, `#`, backslashes, quotes and spaces. Releases before 0.2 ran the
file through a shell. So a value that a shell would change needs single quotes, and no value changes
unnoticed in an upgrade.
"""

import os
import re
from collections.abc import Mapping, MutableMapping
from contextlib import suppress
from pathlib import Path

from rs3gw.common.environment import env
from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

VARIABLE = "RS3GW_ENV_FILE"
_LINE = re.compile(r"(?:export\s+)?([A-Za-z_]\w*)\s*=(.*)", re.ASCII)
_QUOTES = ("'", '"')
# Shell syntax: a trailing comment, command substitution, `${name}` or an escape.
_SHELL_SYNTAX = re.compile(r"""\s#|\$\(|\$\{|`|\\[\\$"'`#&;()<>| ]""")


def load(name: str) -> None:
    """Add a file's variables to the environment, unless they are set; "" names no file.

    Raises:
        SettingError: The file cannot be read, or a line of it.
    """
    os.environ.pop(VARIABLE, None)
    if name:
        add(read(name), os.environ)


def read(name: str) -> dict[str, str]:
    """Return a file's variables; raise `SettingError` as `load` does."""
    try:
        text = decode_text(Path(name).read_bytes())
    except (OSError, UnicodeDecodeError) as error:
        why = f"the file cannot be read as text in UTF-8: {error}"
        raise SettingError(VARIABLE, name, why) from None
    try:
        return parse(text)
    except ValueError as error:
        raise SettingError(VARIABLE, name, str(error)) from None


def add(values: Mapping[str, str], environment: MutableMapping[str, str]) -> None:
    """Add settings to an environment; one that it has, as `NAME` or `NAME_FILE`, stays."""
    given = {name.removesuffix("_FILE") for name in environment}
    new = {n: v for n, v in values.items() if n.removesuffix("_FILE") not in given}
    environment.update(new)


def parse(text: str) -> dict[str, str]:
    """Return the values of a file by their names.

    Raises:
        ValueError: A line cannot be read; the message names it and says what to write.
    """
    values = {}
    for number, line in enumerate(text.split("\n"), start=1):
        stripped = line.strip()
        if not stripped or stripped.startswith("#"):
            continue
        match = _LINE.fullmatch(stripped)
        if not match:
            raise ValueError(f"line {number} is not NAME=value; a comment begins with #")
        values[match[1]] = _parse_value(number, match[1], match[2])
    return values


def _parse_value(number: int, name: str, text: str) -> str:
    typed = text.strip()
    quote = typed[:1]
    is_quoted = quote in _QUOTES and len(typed) > 1 and typed.endswith(quote)
    if is_quoted and quote == "'":
        return typed[1:-1]
    if quote in _QUOTES and not is_quoted:
        raise ValueError(
            f"line {number}: the value of {name} begins with a quote but does not end with the "
            "matching quote. If the quote belongs to the value, put all of it in single quotes; "
            f"a value of several lines goes into a file of its own, {name}_FILE, and a comment on "
            "a line of its own"
        )
    if found := _SHELL_SYNTAX.search(text):
        raise ValueError(
            f"line {number}: {found[0].strip()} in the value of {name} is shell syntax, but no "
            "shell reads this file. If it belongs to the value, put all of the value in single "
            "quotes; a comment goes on a line of its own"
        )
    return typed[1:-1] if is_quoted else typed


def names_in_use() -> set[str]:
    """Return the names of the variables that the environment or the file of settings sets.

    This works before the file is loaded into the environment.
    """
    names = set(os.environ)
    # Ignore a file that cannot be used; loading the settings reports that error later.
    with suppress(SettingError):
        if file := env.raw_value(VARIABLE):
            names.update(read(file))
    return names
