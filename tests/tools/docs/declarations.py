"""Reads declarations, and the `#:` comments that describe them, from the source files.

Comments cost a running node neither memory nor time.
"""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import takewhile

from tests.helpers.source_files import name_of, sources

FIELD = re.compile(r"\n(Default|Request|By): ")


@dataclass(frozen=True, slots=True)
class Description:
    """A paragraph of a comment. Lines such as `Default: none` at its end are its fields."""

    text: str
    fields: dict[str, str]


class Source:
    """A parsed Python file."""

    def __init__(self, name: str, text: str) -> None:
        self.name, self.text = name, text
        self.lines = text.splitlines()
        self.tree = ast.parse(text)

    def descriptions_above(self, line_number: int) -> list[Description]:
        """Return the paragraphs of the `#:` comment that ends just above a line."""
        above = (line.strip() for line in reversed(self.lines[: line_number - 1]))
        comment = [line[3:] for line in takewhile(lambda line: line.startswith("#:"), above)]
        paragraphs = filter(None, "\n".join(reversed(comment)).split("\n\n"))
        return [
            Description(text, dict(zip(fields[::2], fields[1::2], strict=True)))
            for text, *fields in map(FIELD.split, paragraphs)
        ]

    def error(self, node: ast.expr | ast.stmt, advice: str) -> ValueError:
        """Return the error for a declaration that cannot be documented."""
        return ValueError(f"{self.name}:{node.lineno}: {advice}")


def sources_with(*words: str) -> Iterator[Source]:
    """Yield the product's files that contain one of the words."""
    for path in sources:
        text = path.read_text(encoding="utf-8")
        if any(word in text for word in words):
            yield Source(name_of(path), text)


def called_name(node: ast.AST | None) -> str:
    """Return the name of the function that a node calls, or ""."""
    return ast.unparse(node.func) if isinstance(node, ast.Call) else ""


def as_code(names: list[str]) -> str:
    """Return names in backticks, with commas."""
    return ", ".join(f"`{name}`" for name in names)
