"""How fast a backlog drains, from the end of a pause until the other site has all."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.bench import report
from tests.bench.distance.loads import KIB, MIB, Load, Mirror, log
from tests.line.lines import Line, PacketLine
from tests.line.sites import rs3gw_sites

MBIT = 100
LINE_BYTES_PER_SECOND = MBIT * 125_000
# Title, then objects and their size: on a line without a limit, and on one of `MBIT`.
ROWS = {
    "4k": ("4 KiB", (10_000, 4 * KIB), (10_000, 4 * KIB)),
    "100k": ("100 KiB", (4000, 100 * KIB), (600, 100 * KIB)),
    "500k": ("500 KiB", (2000, 500 * KIB), (120, 500 * KIB)),
    "3m": ("3 MiB", (400, 3 * MIB), (20, 3 * MIB)),
    "large": ("one large object", (1, 1024 * MIB), (1, 64 * MIB)),
}
PACKET_ROWS = ("100k", "3m", "large")
FARTHEST_MS = 200
LOSS = 0.001


def _drain(mirror, title, load, options, on_poll=None):
    near, far = mirror.sites()
    with near.paused():
        load.write(near)
    arrival = load.watch(far, time.monotonic(), options.seconds, on_poll=on_poll)
    log(title, arrival)
    if not arrival.is_whole:
        mirror.close()
    return arrival


def _rate(arrival):
    return f"{report.number(arrival.mb_per_second)} MB/s"


def _rows(options, offered=ROWS):
    return [ROWS[row] for row in offered if row in options.rows]


def by_distance(manage, options):
    """Return the table of a line without a limit, without and with delay."""
    rows = []
    with (
        Line() as line,
        Mirror(partial(rs3gw_sites, line, manage=manage, is_tls=options.tls)) as mirror,
    ):
        for title, objects, _ in _rows(options):
            found = []
            for round_trip_ms in (0, options.round_trip):
                line.shape(round_trip_ms)
                found.append(
                    _drain(mirror, f"{title}, {round_trip_ms} ms", Load(*objects), options)
                )
            close, distant = (one.per_second for one in found)
            rows.append([title, *map(_rate, found), f"{distant / close:.2f}" if close else ""])
    return report.table(["Backlog", "0 ms", f"{options.round_trip:g} ms", "ratio"], rows)


def _fill(line, mirror, title, load, options):
    """Return the rate of a backlog, and how full the line is without its first and last tenth."""
    samples = []

    def sample():
        samples.append((line.counts().size_bytes, time.monotonic()))

    arrival = _drain(mirror, title, load, options, sample)
    least, most = samples[0][0], samples[-1][0]
    tenth = (most - least) / 10
    first = max(one for one in samples if one[0] <= least + tenth)
    last = min(one for one in samples if one[0] >= most - tenth)
    share = (last[0] - first[0]) / (last[1] - first[1]) / LINE_BYTES_PER_SECOND if tenth else 0
    return f"{_rate(arrival)}, {share * 100:.0f} %"


def on_narrow_line(manage, options):
    """Return the table of a line of 100 Mbit/s."""
    columns, cells = [], {title: [] for title, *_ in _rows(options)}
    both = (options.round_trip, FARTHEST_MS)
    round_trips_by_tls = {True: both} if options.tls else {False: both, True: (FARTHEST_MS,)}
    for is_tls, round_trips in round_trips_by_tls.items():
        with (
            Line() as line,
            Mirror(partial(rs3gw_sites, line, manage=manage, is_tls=is_tls)) as mirror,
        ):
            mirror.sites()
            for round_trip_ms in round_trips:
                line.shape(round_trip_ms, mbit=MBIT)
                columns.append(f"{round_trip_ms:g} ms{', TLS' if is_tls else ''}")
                for title, _, objects in _rows(options):
                    name = f"{title}, {columns[-1]}"
                    cells[title].append(_fill(line, mirror, name, Load(*objects), options))
    rows = [[title, *found] for title, found in cells.items()]
    return report.table([f"Backlog on {MBIT} Mbit/s", *columns], rows)


def with_packets(manage, options):
    """Return the table of a line of 100 Mbit/s between network namespaces."""
    # In a thread of its own, because that stays in the clients' namespace.
    with ThreadPoolExecutor(1) as pool:
        rows = pool.submit(_packet_rows, manage, options).result()
    corner = f"Backlog on {MBIT} Mbit/s, packets delayed for {options.round_trip:g} ms"
    return report.table([corner, "none lost", f"{LOSS * 100:g} % lost"], rows)


def _packet_rows(manage, options):
    cells = {}
    with PacketLine() as line, Mirror(partial(rs3gw_sites, line, manage=manage)) as mirror:
        for loss in (0, LOSS):
            line.shape(options.round_trip, mbit=MBIT, loss=loss)
            for title, _, objects in _rows(options, PACKET_ROWS):
                arrival = _drain(mirror, f"{title}, loss {loss}", Load(*objects), options)
                cells.setdefault(title, []).append(_rate(arrival))
    return [[title, *found] for title, found in cells.items()]
