"""Draws the layers of the code, as `.importlinter` declares them, for docs/internals/layers.svg."""

import configparser
from collections.abc import Iterator

from tests.tools.docs.generated_parts import MANUAL

# The heading that is drawn above a layer, by the first package of that layer.
HEADINGS = {
    "rs3gw.library": "Setting up, starting and running a node",
    "rs3gw.config": "What clients and operators use",
    "rs3gw.conditions.findings": "Findings, metrics, messages and shared logins",
    "replication": "Storing data, and copying it to other nodes and regions",
    "rs3gw.people": "Foundations",
}
# These packages hold the four parts of the specification. They are highlighted, with this caption.
CAPTIONS = {
    "replication": "Parts 3 and 4: the replication engine and advanced replication",
    "cluster": "Parts 1 and 2: configuration and nodes",
}
# All lengths are in pixels.
WIDTH = 680
LEFT = 52
RIGHT = WIDTH - 16
GAP = 4
BOX_HEIGHT = 24
CAPTIONED_BOX_HEIGHT = 44
HEADING_HEIGHT = 30
TITLE = "The layers of rs3gw"
STYLE = """\
<style>
  .paper { fill: #ffffff; } .box { fill: #f4f6f9; stroke: #8492a6; }
  .part { fill: #e3eefb; stroke: #2f6fb5; } .arrow { fill: none; stroke: #3f4d61; }
  text { fill: #1c2733; } .heading { font-weight: 600; } .caption { font-size: 12px; }
  @media (prefers-color-scheme: dark) {
    .paper { fill: #12171e; } .box { fill: #1d2530; stroke: #5d6b80; }
    .part { fill: #16304d; stroke: #6aa7e8; } .arrow { stroke: #b4c0d0; } text { fill: #e4eaf2; }
  }
</style>"""


def layers_of(contract: str) -> list[list[str]]:
    """Return the layers of a contract of import-linter from top to bottom, without the tests."""
    parser = configparser.ConfigParser()
    parser.read_string((MANUAL.parent / ".importlinter").read_text(encoding="utf-8"))
    lines = parser[f"importlinter:contract:{contract}"]["layers"].strip().splitlines()
    return [line.split(" | ") for line in lines if line != "tests"]


def render(_argument: str = "") -> str:
    """Return the picture as SVG. It has its own background, so it is legible on any page."""
    shapes: list[str] = []
    top = GAP
    for layer in layers_of("packages"):
        if heading := HEADINGS.get(layer[0]):
            top += HEADING_HEIGHT
            shapes.append(f'<text class="heading" x="{LEFT}" y="{top - 8}">{heading}</text>')
        height = BOX_HEIGHT if CAPTIONS.keys().isdisjoint(layer) else CAPTIONED_BOX_HEIGHT
        shapes += _boxes(layer, top, height)
        top += height + GAP
    height = top + 3 * GAP
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" '
            f'width="{WIDTH}" height="{height}" role="img" '
            'font-family="system-ui, sans-serif" font-size="14">',
            f"<title>{TITLE}</title>",
            STYLE,
            f'<rect class="paper" width="{WIDTH}" height="{height}"/>',
            *_arrow(HEADING_HEIGHT + GAP, top - GAP),
            *shapes,
            "</svg>",
        ]
    )


def _boxes(layer: list[str], top: int, height: int) -> Iterator[str]:
    """Yield the shapes of one layer: a box of equal width for each of its packages."""
    width = (RIGHT - LEFT + GAP) // len(layer) - GAP
    for position, package in enumerate(layer):
        left = LEFT + position * (width + GAP)
        kind = "part" if package in CAPTIONS else "box"
        centred = f'x="{left + width // 2}" text-anchor="middle"'
        size = f'width="{width}" height="{height}"'
        yield f'<rect class="{kind}" x="{left}" y="{top}" {size} rx="5"/>'
        if package in CAPTIONS:
            yield f'<text class="package" {centred} y="{top + 18}">{package}</text>'
            yield f'<text class="caption" {centred} y="{top + 35}">{CAPTIONS[package]}</text>'
        else:
            yield f'<text class="package" {centred} y="{top + height // 2 + 5}">{package}</text>'


def _arrow(top: int, bottom: int) -> Iterator[str]:
    """Yield the shapes of the arrow at the left, which shows the direction of imports."""
    yield f'<path class="arrow" stroke-width="1.5" d="M36 {top} V{bottom} m-5 -9 l5 9 l5 -9"/>'
    yield (
        f'<text transform="translate(26 {(top + bottom) // 2}) rotate(-90)" text-anchor="middle">'
        "A package imports only from the rows below it</text>"
    )
