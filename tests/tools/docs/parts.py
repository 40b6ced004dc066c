"""The table of the parts of the tests, from `tests/parts.py`."""

from tests.parts import PARTS, When
from tests.tools.docs.generated_parts import table


def render():
    rows = [
        [f"`{part.name}`", part.proves, _needs_of(part), part.when.value]
        for when in When
        for part in PARTS
        if part.when is when
    ]
    return table(["Part", "Proves or does", "Needs", "Runs"], rows)


def _needs_of(part):
    return ", ".join(need.label for need in part.needs) or "nothing"
