"""Changes values in a file of settings, and keeps its other lines."""

import re
from collections.abc import Mapping

from rs3gw.setup.core.choices import SetupError

HEADER = """\
# The settings of this node: docs/reference/settings.md. No shell reads this file.
# Change them with `rs3gw setup --set NAME=VALUE`, or edit them here and restart the node.
"""
_NAME = re.compile(r"\s*(?:export\s+)?(\w+)\s*=")


def with_values(text: str, values: Mapping[str, str]) -> str:
    """Return the text with these values; "" removes a setting, and `NAME_FILE` replaces `NAME`."""
    new = {name.removesuffix("_FILE"): _line(name, value) for name, value in values.items()}
    changed, lines = set(new), []
    for line in text.rstrip("\n").split("\n"):
        found = _NAME.match(line)
        name = found[1].removesuffix("_FILE") if found else ""
        lines.append(new.pop(name, "") if name in changed else f"{line}\n")
    return "".join([*lines, *new.values()])


def _line(name: str, value: str) -> str:
    if not value.isprintable():
        raise SetupError(f"{name} must be one line. Put it into a file, and set {name}_FILE.")
    if not value:
        return ""
    is_plain = re.fullmatch(r"[\w/.,:@=+\[\]-]+", value)
    return f"{name}={value}\n" if is_plain else f"{name}='{value}'\n"
