"""The results as lines, as a table for a terminal, and as a document."""

from pathlib import Path

from tests.clients.step_names import STEP_NAMES

ROOT = Path(__file__).resolve().parents[2]
TEMPLATE = Path(__file__).with_name("page.md")
DOCUMENT = ROOT / "docs/reference/s3-clients.md"
OUT_OF_DATE = (
    "docs/reference/s3-clients.md is out of date: `make test-part PART=client-table` rewrites it"
)


def _one_line(text, limit=160):
    return " ".join(text.replace(f"{ROOT}/", "").split()).replace("|", "/")[:limit]


def _outcome(result, step):
    return result.steps.get(step, ("not run", ""))[0]


def line(result):
    """Return what is printed when a client is done: its outcomes, and why any is not a pass."""
    counts = [_outcome(result, step) for step in STEP_NAMES]
    summary = ", ".join(
        f"{counts.count(word)} {word}"
        for word in ("pass", "fail", "cannot do", "not run")
        if word in counts
    )
    lines = [f"{result.transport} {result.name} {result.version}: {summary} {result.seconds:.0f} s"]
    lines += [f"    {_one_line(text, 600)}" for text in (result.error, result.remark) if text]
    for step, (outcome, detail) in result.steps.items():
        if detail:
            lines.append(
                f"    {step}: {outcome}: {_one_line(detail, 900 if outcome == 'fail' else 160)}"
            )
    return "\n".join(lines)


def _grid(results):
    rows = [["client", "version", "over", *STEP_NAMES]]
    for result in results:
        outcomes = [_outcome(result, step) for step in STEP_NAMES]
        rows.append([result.name, result.version or "-", result.transport, *outcomes])
    return rows


def table(results):
    """Return the table in columns."""
    rows = _grid(results)
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in rows
    )


def _joined(results, name, step):
    """Return one word when all transports agree, each one's own otherwise."""
    found = {each.transport: _outcome(each, step) for each in results if each.name == name}
    if len(set(found.values())) == 1:
        return next(iter(found.values()))
    return ", ".join(f"{outcome} ({transport})" for transport, outcome in found.items())


def _remarks(results):
    told = {}
    for result in results:
        for text in filter(None, (result.error, result.remark)):
            told.setdefault((result.name, "", _one_line(text)), []).append(result.transport)
        for step, (outcome, detail) in result.steps.items():
            if detail:
                key = (result.name, f"{step}, {outcome}: ", _one_line(detail))
                told.setdefault(key, []).append(result.transport)
    for (name, where, text), transports in told.items():
        over = (
            ""
            if len(transports) == len({each.transport for each in results})
            else (f" ({', '.join(transports)})")
        )
        yield f"- {name}{over}: {where}{text}"


def document(results):
    """Return the whole of docs/reference/s3-clients.md."""
    names = list(dict.fromkeys(each.name for each in results))
    versions = {each.name: each.version or "-" for each in results}
    rows = [
        [name, versions[name], *(_joined(results, name, step) for step in STEP_NAMES)]
        for name in names
    ]
    head = ["Client", "Version", *(step[0].upper() + step[1:] for step in STEP_NAMES)]
    lines = ["| " + " | ".join(head) + " |", "|" + "---|" * len(head)]
    lines += ["| " + " | ".join(row) + " |" for row in rows]
    return TEMPLATE.read_text(encoding="utf-8").format(
        results="\n".join(lines), remarks="\n".join(_remarks(results)) or "None."
    )


def rows_of(page):
    """Return the cells of each row of a page's table of clients."""
    table = page[page.index("| Client |") :].partition("\n\n")[0]
    return [row.strip("| ").split(" | ") for row in table.splitlines()[2:]]


def claims(page, entry):
    """Return what a page says of one client, without its version unless that is pinned."""
    first = 1 if entry.pinned_version else 2
    cells = [cell for row in rows_of(page) if row[0] == entry.name for cell in row[first:]]
    starts = (f"- {entry.name}: ", f"- {entry.name} (")
    return cells + [remark for remark in page.splitlines() if remark.startswith(starts)]
