"""Fills the marked parts of the manual.

The text between `<!-- generated: NAME ARGUMENT -->` and `<!-- end -->` is what
`render(ARGUMENT)` in `tests/tools/docs/NAME.py` returns. The argument is optional. In the rules for
Prometheus, both lines are comments.
"""

import importlib
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

MANUAL = Path(__file__).resolve().parents[3] / "docs"
PROMETHEUS_RULES = MANUAL.parent / "docker" / "prometheus" / "alerts.yml"
LAYERS_PICTURE = MANUAL / "internals" / "layers.svg"
BEGIN = "<!-- generated:"
PART = re.compile(
    rf"^((?:# )?{BEGIN} (\w+)(?: (.+))? -->)\n(?s:.*?)^((?:# )?<!-- end -->)$", re.MULTILINE
)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table."""
    return "\n".join([_row(header), "|---" * len(header) + "|", *map(_row, rows)])


def _row(cells: Sequence[str]) -> str:
    texts = (" ".join(cell.split()).replace("|", r"\|") for cell in cells)
    return "|" + "".join(f" {text} |" if text else " |" for text in texts)


def _fill(part: re.Match[str]) -> str:
    begin, name, argument, end = part.groups()
    render = importlib.import_module(f"tests.tools.docs.{name}").render
    text = render(argument) if argument else render()
    return f"{begin}\n\n{text.strip()}\n\n{end}"


def stale_pages(manual: Path = MANUAL) -> dict[Path, str]:
    """Return the right text of each page that differs from the code."""
    stale = {}
    for page in (*sorted(manual.rglob("*.md")), PROMETHEUS_RULES, LAYERS_PICTURE):
        text = page.read_text(encoding="utf-8")
        filled, count = PART.subn(_fill, text)
        if count != sum(line.removeprefix("# ").startswith(BEGIN) for line in text.splitlines()):
            raise ValueError(f"{page}: close each generated part with a line `<!-- end -->`.")
        if filled != text:
            stale[page] = filled
    return stale
