"""Fits sentences and tables into the width of a terminal."""

import re
import shutil
import sys
from collections.abc import Iterable, Iterator, Sequence

COLUMNS_MAX = 100
COLUMNS_MIN = 60
GAP = "  "
EMPTY = "-"
# People copy these, and a line break would spoil them: commands, JSON, tokens and URLs.
_COPIED = re.compile(r'(sudo )?rs3gw |\{"|rs3gw-(join|pair)|https?://')
# A command inside a sentence counts as one word.
_WORD = re.compile(r"( *)(`[^`]{1,56}`\S*|(?:^|(?<=: )|(?<=  ))(?:sudo )?rs3gw (?:(?!\. ).)*$|\S+)")
_MARGIN = re.compile(r" *(- |\S.{0,30}?  +)?")


def is_terminal() -> bool:
    """Return whether a person reads the standard output, and not a program."""
    return sys.stdout.isatty()


def width() -> int:
    return max(COLUMNS_MIN, min(COLUMNS_MAX, shutil.get_terminal_size((COLUMNS_MAX, 0)).columns))


def wrap(text: str) -> str:
    """Break long lines between words. They continue under their indent, or beside their label."""
    columns = width()
    return "\n".join(part for line in text.split("\n") for part in _wrap_line(line, columns))


def wrap_error(text: str) -> str:
    return wrap(text) if sys.stderr.isatty() else text


def _wrap_line(line: str, columns: int) -> Iterator[str]:
    if len(line) <= columns or line.startswith('{"'):
        yield line
        return
    margin = _MARGIN.match(line)
    assert margin is not None
    start = min(margin.end(), columns // 2)
    indent, current = " " * start, line[:start]
    for space, word in _WORD.findall(line[start:]):
        if len(current) > start and len(current + space + word) > columns:
            yield current
            current = indent + word
        else:
            current += space + word
        while len(current) > columns and not _COPIED.match(word):
            yield current[:columns]
            current = indent + current[columns:]
    yield current


def aligned(lines: Sequence[Sequence[str]]) -> Iterator[str]:
    """Yield rows of cells in aligned columns, however wide they get."""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        yield GAP.join(map(str.ljust, line, widths, strict=False)).rstrip()


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Yield a table without its empty columns. Columns that do not fit go below each row."""
    body = [[cell.strip() or EMPTY for cell in row] for row in rows]
    if not body:
        yield "There are none."
        return
    widths = [max(map(len, column)) for column in zip(head, *body, strict=True)]
    filled = [at for at in range(len(head)) if not at or any(row[at] != EMPTY for row in body)]
    kept = list(filled)
    while kept[1:] and sum(widths[at] + len(GAP) for at in kept) - len(GAP) > width():
        kept.remove(max(reversed(kept[1:]), key=widths.__getitem__))
    top, *lines = aligned([[row[at] for at in kept] for row in (head, *body)])
    yield top
    for line, row in zip(lines, body, strict=True):
        yield line
        below = (at for at in filled if at not in kept and row[at] != EMPTY)
        yield from (f"    {head[at].capitalize()}: {row[at]}" for at in below)


def table_for_reader(head: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Yield a table that fits a terminal; for a pipe, all its columns."""
    yield from table(head, rows) if is_terminal() else aligned([head, *rows])
