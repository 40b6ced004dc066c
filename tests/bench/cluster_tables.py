"""The tables of `make bench`, from figures by server and row. None stands for failed requests."""

import statistics
from dataclasses import dataclass

from tests.bench.report import number, table

OURS, BEFORE = "rs3gw", "before"
OTHERS = {"minio": "MinIO", "garage": "Garage"}


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the comparison."""

    title: str
    unit: str
    is_in_readme: bool = True


LOADS = {
    "put": Row("`PUT` of 4 KiB, 16 clients", "/s"),
    "get": Row("`GET` of 4 KiB, 16 clients", "/s"),
    "head": Row("`HEAD`, 16 clients", "/s"),
    "burst": Row("`GET` of 4 KiB, 16 clients, after a pause", "/s", is_in_readme=False),
    "delete": Row("`DELETE`, 16 clients", "/s"),
    "put-one": Row("`PUT` of 4 KiB, one client", "/s"),
    "put-100k": Row("`PUT` of 100 KiB, 16 clients", "/s"),
    "get-100k": Row("`GET` of 100 KiB, 16 clients", "/s", is_in_readme=False),
    "put-1m": Row("`PUT` of 1 MiB, 16 clients", "/s"),
    "get-1m": Row("`GET` of 1 MiB, 16 clients", "/s", is_in_readme=False),
    "mixed": Row("mixed load, 16 clients", "/s"),
    "put-large": Row("`PUT` of 64 MiB, one client", "MB/s"),
    "put-signed": Row("`PUT` of 64 MiB, one client, signed payload", "MB/s", is_in_readme=False),
    "put-large-4": Row("`PUT` of 64 MiB, 4 clients", "MB/s", is_in_readme=False),
    "put-parts": Row("parts of 16 MiB, one client", "MB/s", is_in_readme=False),
    "get-large": Row("`GET` of 64 MiB, one client", "MB/s", is_in_readme=False),
}
COSTS = {
    "idle-memory": Row("idle node: memory", "MiB"),
    "idle-processor": Row("idle node: share of a core", "%"),
    "idle-writes": Row("idle node: written to disk in a minute", "KiB", is_in_readme=False),
    "busy-memory": Row("memory of a node after the loads", "MiB", is_in_readme=False),
}
ROWS = LOADS | COSTS
# Garage's nodes probably wait for delayed ACKs of each other here, which says nothing about Garage.
DOUBTFUL = ("garage", "put-one")


def median(values):
    """Return the median of the rounds, or None if one of them failed."""
    return None if None in values else statistics.median(values)


def _cell(value, unit):
    return "errors" if value is None else f"{number(value)} {unit}"


def _ratio(own, others, *, more_is_better):
    """Return how rs3gw stands to the best of some figures; above 1, it is better."""
    known = [value for value in others if value is not None]
    if own is None or not known:
        return ""
    above, below = (own, max(known)) if more_is_better else (min(known), own)
    return number(above / below) if below else ""


def _comparison(heading, figures, rows, *, shows_rates):
    others = [name for name in figures if name in OTHERS]
    references = {"to the best other": others, "to before": [BEFORE] if BEFORE in figures else []}
    references = {title: names for title, names in references.items() if names and OURS in figures}
    lines = []
    for key, row in rows.items():
        if not all(key in found for found in figures.values()):
            continue
        cells = [
            _cell(found[key], row.unit) + (" (?)" if (name, key) == DOUBTFUL else "")
            for name, found in figures.items()
        ]
        ratios = [
            _ratio(
                figures[OURS][key],
                [figures[name][key] for name in names if (name, key) != DOUBTFUL],
                more_is_better=shows_rates and key in LOADS,
            )
            for names in references.values()
        ]
        lines.append([row.title, *cells, *ratios])
    names = [OTHERS.get(name, name) for name in figures]
    return table([heading, *names, *(f"ratio {title}" for title in references)], lines)


def rates(figures):
    """Return the table of rates and of the costs of a node."""
    return _comparison("Three nodes", figures, ROWS, shows_rates=True)


def processor_times(figures):
    """Return the table of the processor time that all nodes together spend on a request."""
    # That of a burst includes its pause.
    rows = {key: Row(row.title, "ms") for key, row in LOADS.items() if key != "burst"}
    return _comparison("Processor time of a request", figures, rows, shows_rates=False)


def by_node(measurements):
    """Return the table of each node's processor time, from measurements by server and row."""
    lines = []
    for key, row in LOADS.items():
        if all(key in found for found in measurements.values()):
            cells = [_node_times(found[key]) for found in measurements.values()]
            lines.append([row.title, *cells])
    return table(["The same by node, ms", *(OTHERS.get(one, one) for one in measurements)], lines)


def _node_times(rounds):
    if None in rounds:
        return "errors"
    nodes = zip(*(one.node_ms for one in rounds), strict=True)
    return " + ".join(number(statistics.median(times)) for times in nodes)


def readme(figures):
    """Return the README's extract of the rates."""
    shown = {
        name: {key: value for key, value in found.items() if ROWS[key].is_in_readme}
        for name, found in figures.items()
    }
    text = _comparison("Three nodes, every write synced", shown, ROWS, shows_rates=True)
    return text.replace(_cell(shown[DOUBTFUL[0]][DOUBTFUL[1]], "/s") + " (?)", "not comparable")
