"""What each task costs in a day of two sites, beside more and more objects."""

import argparse
import json
import multiprocessing
import os
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tests.tools.bench import in_process_node, report

TASKS_IN_DOCS = 6
SIZES = (100_000, 1_000_000, 10_000_000)
CHANGES = 10_000
SLOWEST_PAGES = 3
SCRUB = "replication.tasks.scrub"
UNITS = {
    "seconds": ("Processor time, s", 1),
    "steps": ("Steps of SQLite, millions", 10**6),
    "read_bytes": ("Read, MiB", 2**20),
    "sent_bytes": ("Sent, MiB", 2**20),
}


def measure(directory, objects, changes):
    facts = report.facts()
    os.environ["RS3GW_LOG_LEVEL"] = "warning"
    in_process_node.prepare(directory)
    from tests.tools.bench import day_run

    return {"facts": facts, "objects": objects, **day_run.measure(directory, objects, changes)}


def measure_in_new_process(objects, changes):
    with (
        tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool,
    ):
        return pool.submit(measure, Path(name), objects, changes).result()


def _total(costs, unit):
    return sum(cost.get(unit, 0) for cost in costs.values())


def _figures(day):
    others = {name: cost for name, cost in day["costs"].items() if name != SCRUB}
    totals = {}
    for unit, (title, size) in UNITS.items():
        totals[title] = _total(day["costs"], unit) / size
        if unit != "sent_bytes":
            totals[f"{title}, without the scrub"] = _total(others, unit) / size
    return {
        **totals,
        "Memory as the day begins, MiB": day["first_memory_bytes"] / 2**20,
        "Peak memory, MiB": day["memory_bytes"] / 2**20,
        "Fail-over: time before the pause, s": day["before_seconds"],
        "Fail-over: pause, s": day["pause_seconds"],
    }


def _summary(days):
    figures, pages = [_figures(day) for day in days], days[-1]["pages"]
    for url in sorted(pages, key=pages.get, reverse=True)[:SLOWEST_PAGES]:
        for day, own in zip(days, figures, strict=True):
            own[f"Page `{url}`, s"] = day["pages"].get(url, 0)
    rows = [[title, *_with_growth([one[title] for one in figures])] for title in figures[0]]
    return report.table(["Both sites", *(f"{day['objects']:,} objects" for day in days)], rows)


def _with_growth(values):
    for before, value in zip([0, *values], values, strict=False):
        yield report.number(value) + (f" (×{value / before:.2f})" if before else "")


def _tasks(days, part, count=None):
    def amounts(name, unit):
        return [day[part].get(name, {}).get(unit, 0) / UNITS[unit][1] for day in days]

    def cell(name, unit):
        texts = [report.number(amount) for amount in amounts(name, unit)]
        return "0" if set(texts) == {"0.00"} else " / ".join(texts)

    names = sorted({name for day in days for name in day[part]})
    names.sort(key=lambda name: -amounts(name, "seconds")[-1])
    rows = [
        [n if " " in n else f"`{n}`", *(cell(n, unit) for unit in UNITS)] for n in names[:count]
    ]
    return report.table(["Task, at each size", *(title for title, _ in UNITS.values())], rows)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    size = report.positive(int)
    parser.add_argument("--objects", type=size, nargs="*", default=SIZES, help="sizes to measure")
    parser.add_argument("--changes", type=size, default=CHANGES)
    parser.add_argument("--results", type=Path, help="a folder that keeps results; all are shown")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    saved = options.results.glob(f"{options.changes}-beside-*.json") if options.results else ()
    by_size = {day["objects"]: day for day in (json.loads(path.read_text()) for path in saved)}
    for objects in options.objects:
        by_size[objects] = day = measure_in_new_process(objects, options.changes)
        if options.results:
            options.results.mkdir(parents=True, exist_ok=True)
            path = options.results / f"{options.changes}-beside-{objects}.json"
            path.write_text(json.dumps(day))
    if not (days := [by_size[objects] for objects in sorted(by_size)]):
        parser.error("name a size, or a folder with results")
    report.publish(
        "day",
        "\n\n".join([days[-1]["facts"], _summary(days), _tasks(days, "costs", TASKS_IN_DOCS)]),
        options.write_docs and options.changes == CHANGES,
        details=[_tasks(days, "costs"), "Before the day:", _tasks(days, "set_up")],
        page=report.PAGE.parents[1] / "internals/background-costs.md",
    )


if __name__ == "__main__":
    main()
