"""Converts between a rule's transforms and the text inputs of the rule form.

The inputs show the first step of each built-in kind. All other steps are only kept or dropped, and
a step whose inputs were not edited stays exactly as it is.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

Step = Mapping[str, Any]
Inputs = Mapping[str, str]
# The inputs of each kind, named `<kind>-<option>`.
OPTIONS = {
    "prefix": ("from", "to"),
    "headers": ("set", "remove"),
    "metadata": ("set", "remove"),
    "tags": ("set", "remove"),
    "recompress": ("encoding",),
    "key": ("name",),
}
INPUT_NAMES = tuple(f"{kind}-{option}" for kind, names in OPTIONS.items() for option in names)


class BadInput(ValueError):
    """An input cannot be read; the message says what to write."""


def editable_positions(steps: Sequence[Step]) -> dict[str, int]:
    """Return the position of the step that the inputs show, by its kind."""
    first: dict[str, int] = {}
    for position, step in enumerate(steps):
        if (kind := str(step.get("kind"))) in OPTIONS:
            first.setdefault(kind, position)
    return first


def inputs_from_steps(steps: Sequence[Step]) -> dict[str, str]:
    inputs = dict.fromkeys(INPUT_NAMES, "")
    for kind, position in editable_positions(steps).items():
        for option in OPTIONS[kind]:
            inputs[f"{kind}-{option}"] = _as_text(steps[position].get(option, ""))
    return inputs


def edited_steps(steps: Sequence[Step], inputs: Inputs, kept: Collection[int]) -> list[Step]:
    """Return `steps` with the inputs applied. `kept` are the positions of other steps that stay."""
    shown, positions = inputs_from_steps(steps), editable_positions(steps)
    result = {position: steps[position] for position in range(len(steps)) if position in kept}
    for number, (kind, options) in enumerate(OPTIONS.items(), start=len(steps)):
        names = [f"{kind}-{option}" for option in options]
        if all(inputs[name].splitlines() == shown[name].splitlines() for name in names):
            if kind in positions:
                result[positions[kind]] = steps[positions[kind]]
        elif step := _step_from_inputs(kind, inputs):
            result[positions.get(kind, number)] = step
    return [result[position] for position in sorted(result)]


def _as_text(value: object) -> str:
    if isinstance(value, Mapping):
        return "\n".join(f"{name}={text}" for name, text in value.items())
    return "\n".join(map(str, value)) if isinstance(value, list) else str(value)


def _step_from_inputs(kind: str, inputs: Inputs) -> Step | None:
    options: dict[str, Any] = {option: inputs[f"{kind}-{option}"] for option in OPTIONS[kind]}
    if "set" in options:
        options = {
            "set": dict(_parse_pair(kind, line) for line in _lines(options["set"])),
            "remove": [_field_name(kind, line) for line in _lines(options["remove"])],
        }
        options = {name: value for name, value in options.items() if value}
    return {"kind": kind, **options} if any(options.values()) else None


def _lines(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip()]


def _parse_pair(kind: str, line: str) -> tuple[str, str]:
    name, equals, value = line.partition("=")
    if not equals or not name.strip():
        raise BadInput(f"Write {kind} to set as name=value, one on each line, not {line[:40]!r}.")
    return _field_name(kind, name.strip()), value.strip()


def _field_name(kind: str, name: str) -> str:
    """Accept a header as HTTP spells it, such as Cache-Control."""
    return name.lower().replace("-", "_") if kind == "headers" else name
