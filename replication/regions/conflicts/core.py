"""Helps to decide conflicts: diffs of texts, rules for similar conflicts, keys for losing values.

A diff uses the longest common subsequence if `CELLS_MAX` cells suffice. Otherwise everything
between the equal ends counts as changed, so its time is bounded.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from rs3gw.storage.core.conflict_preferences import Candidate

CELLS_MAX = 400_000
CONTEXT_LINES = 3
KEY_BYTES_MAX = 1024


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a diff.

    `kind` is `same`, `old` or `new`; or `gap`, whose `text` is the number of equal lines left out.
    """

    kind: str
    text: str


def diff_lines(old: Sequence[str], new: Sequence[str]) -> list[Line]:
    """Return all lines of both texts, each marked as same, old or new."""
    head = _common_prefix_length(old, new)
    tail = _common_prefix_length(old[head:][::-1], new[head:][::-1])
    middle = _diff_middle(old[head : len(old) - tail], new[head : len(new) - tail])
    return [
        *(Line("same", text) for text in old[:head]),
        *middle,
        *(Line("same", text) for text in old[len(old) - tail :]),
    ]


def _common_prefix_length(old: Sequence[str], new: Sequence[str]) -> int:
    count = 0
    for one, other in zip(old, new, strict=False):
        if one != other:
            break
        count += 1
    return count


def _diff_middle(old: Sequence[str], new: Sequence[str]) -> Iterator[Line]:
    if len(old) * len(new) > CELLS_MAX:
        yield from (Line("old", text) for text in old)
        yield from (Line("new", text) for text in new)
        return
    common = _common_lengths(old, new)
    i = j = 0
    while i < len(old) or j < len(new):
        if i < len(old) and j < len(new) and old[i] == new[j]:
            yield Line("same", old[i])
            i, j = i + 1, j + 1
        elif j == len(new) or (i < len(old) and common[i + 1][j] >= common[i][j + 1]):
            yield Line("old", old[i])
            i += 1
        else:
            yield Line("new", new[j])
            j += 1


def _common_lengths(old: Sequence[str], new: Sequence[str]) -> list[list[int]]:
    """Return the length of the longest common subsequence for each pair of suffixes."""
    table = [[0] * (len(new) + 1) for _ in range(len(old) + 1)]
    for i in range(len(old) - 1, -1, -1):
        row, below = table[i], table[i + 1]
        for j in range(len(new) - 1, -1, -1):
            row[j] = below[j + 1] + 1 if old[i] == new[j] else max(below[j], row[j + 1])
    return table


def collapse_unchanged(lines: Sequence[Line]) -> list[Line]:
    """Return the changed lines with a few around them, and gaps for the others."""
    changed = [index for index, line in enumerate(lines) if line.kind != "same"]
    near = {
        index + offset for index in changed for offset in range(-CONTEXT_LINES, CONTEXT_LINES + 1)
    }
    kept: list[Line] = []
    left_out = 0
    for index, line in enumerate(lines):
        if index not in near:
            left_out += 1
            continue
        if left_out:
            kept.append(Line("gap", str(left_out)))
            left_out = 0
        kept.append(line)
    return [*kept, Line("gap", str(left_out))] if left_out else kept


def preference_selecting(chosen: int, values: Sequence[Candidate]) -> str:
    """Return a rule of `conflict_preferences` that picks `values[chosen]`; "" if none does."""
    kept = values[chosen]
    others = [value for index, value in enumerate(values) if index != chosen]
    if kept.is_delete or not others:
        return ""
    if kept.region and all(other.region != kept.region for other in others):
        return f"region {kept.region}"
    if all(kept.order > other.order for other in others):
        return "newest"
    if all(kept.order < other.order for other in others):
        return "oldest"
    return ""


def parent_prefixes(key: str, count_max: int = 3) -> list[str]:
    """Return the parent prefixes of a key, the longest first.

    The last one is "", which stands for the whole bucket.
    """
    folders: list[str] = []
    end = key.rfind("/")
    while end >= 0 and len(folders) < count_max:
        folders.append(key[: end + 1])
        end = key.rfind("/", 0, end)
    return [*folders, ""]


def key_for_losing_value(key: str, label: str, number: int = 1) -> str:
    """Return a key for a losing value: with its origin `label`, a number and the same extension."""
    folder, slash, name = key.rpartition("/")
    stem, dot, ending = name.rpartition(".")
    if not stem:
        stem, dot, ending = name, "", ""
    mark = f".conflict-{label}{'' if number == 1 else f'-{number}'}{dot}{ending}"
    room_bytes = KEY_BYTES_MAX - len(f"{folder}{slash}{mark}".encode())
    if room_bytes < 0:
        # The extension is too long to be a file type, so it is shortened with the rest of the name.
        mark, room_bytes = mark[:64], KEY_BYTES_MAX - len(f"{folder}{slash}{mark[:64]}".encode())
    cut = stem.encode()[: max(0, room_bytes)].decode(errors="ignore")
    return f"{folder}{slash}{cut}{mark}"
