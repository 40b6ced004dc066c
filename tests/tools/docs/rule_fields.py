"""The table of a rule's fields in docs/reference/rules.md."""

import json
from enum import StrEnum

from replication.core.rule_options import OPTIONS, Option
from rs3gw.command_line.operations import OPERATIONS
from rs3gw.common import typed_fields
from tests.tools.docs.generated_parts import table


def render() -> str:
    """Return the table in Markdown, with one row for each declared option of a rule."""
    rows = [
        (
            f"`{name}`",
            f"`{json.dumps(option.to_json(option.default))}`",
            _values(name, option),
            ", ".join(f"`{flag}`" for flag in flags_of(name)),
            f"{option.meaning} Since {option.since}." if option.since else option.meaning,
        )
        for name, option in OPTIONS.items()
    ]
    return table(("Field", "Default", "Values", "`rules create`", "Meaning"), rows)


def flags_of(name: str) -> list[str]:
    """Return the flags of `rs3gw rules create` that set an option."""
    [create] = [one for one in OPERATIONS if one.command == "rules create"]
    fields = create.options() | {switch: switch for switch in create.switches.split()}
    return [f"--{flag.replace('_', '-')}" for flag, field in fields.items() if field == name]


def _values(name: str, option: Option) -> str:
    """Describe the values that an option accepts, for the column "Values"."""
    default = option.default
    if isinstance(default, bool):
        return "`true`, `false`"
    if isinstance(default, StrEnum):
        return ", ".join(f"`{choice}`" for choice in type(default))
    if isinstance(default, str):
        return f"up to {option.chars_max} characters"
    if not isinstance(default, int):
        return "a list" if isinstance(default, tuple) else "an object"
    if option.maximum is not None:
        return f"{option.minimum} to {option.maximum:,}"
    unit = typed_fields.unit_of(name)
    return f"{unit.name}, or text such as `{unit.example}`" if unit else f"{option.minimum} or more"
