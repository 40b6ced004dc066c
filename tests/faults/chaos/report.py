"""Tables of what was measured, and their place in the documentation."""

from itertools import groupby

MODES = ("async", "quorum", "sync")
HEAD = (
    "| Failure | Noticed after | Writes paused: `async` | `quorum` | `sync` | Nodes equal after |",
    "|---|---:|---:|---:|---:|---:|",
)


def percentile(values, share):
    """Return the value below which a share of all values are; 0 of none."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))] if ordered else 0.0


def _longest(seconds):
    known = [value for value in seconds if value is not None]
    return f"{max(known):.1f} s" if known else "-"


def table(figures):
    """Return a Markdown table with the longest times of each failure."""
    lines = [*HEAD]
    ordered = sorted(figures, key=lambda f: f.scenario.lower())
    for scenario, group in groupby(ordered, key=lambda f: f.scenario):
        found = list(group)
        cells = [
            scenario,
            _longest(f.detection_seconds for f in found),
            *(_longest(f.gap_seconds for f in found if f.mode == mode) for mode in MODES),
            _longest(f.convergence_seconds for f in found),
        ]
        lines.append("| " + " | ".join(cells) + " |")
    return "\n".join(lines)


def regions_table(figures):
    """Return a Markdown table of two regions, with a row for each scenario and strategy."""
    lines = ["| Case | Conflicts | Regions equal after |", "|---|---:|---:|"]
    for found in figures:
        seconds = _longest([found.convergence_seconds])
        lines.append(f"| {found.scenario}, `{found.strategy}` | {found.conflicts} | {seconds} |")
    return "\n".join(lines)


def merged(old, new):
    """Merge two tables: a new row replaces the old row with the same first cell."""
    head = new.splitlines()[:2]
    lines = {
        line.split(" | ")[0].lower(): line
        for text in (old, new)
        for line in text.splitlines()
        if line.startswith("| ") and line not in head
    }
    return "\n".join([*head, *(lines[key] for key in sorted(lines))])


def _cut(page, name):
    begin, end = f"<!-- {name}: begin -->\n", f"<!-- {name}: end -->"
    before, found, rest = page.read_text().partition(begin)
    old, also_found, after = rest.partition(end)
    assert found and also_found, f"{page} lacks the markers of {name}"
    return before + begin, old, end + after


def read_table(page, name):
    """Return what stands between the markers of a name on a page."""
    return _cut(page, name)[1]


def write_table(page, name, text):
    """Replace what stands between the markers of a name on a page."""
    before, _, after = _cut(page, name)
    page.write_text(f"{before}{text}\n{after}")
