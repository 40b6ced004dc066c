"""All else that crosses a line: repairs, joining, draining, comparisons, S3 endpoints, imports."""

import time

from tests.bench import report
from tests.bench.distance.loads import BUCKET, KIB, MIB, POLL_SECONDS, Arrival, Load, log
from tests.line.lines import FAR, NEAR, Line
from tests.line.sites import (
    ACCESS_KEY,
    REGIONS,
    SECRET_KEY,
    START_SECONDS,
    MinioSite,
    Rs3gwSite,
    create_bucket,
    mirrored,
    rs3gw_sites,
    running,
)
from tests.probe.cluster import wait_until

ROWS = {
    "join": "a node joins",
    "repair": "a node fetches lost objects again",
    "drain": "a node is drained",
    "compare": "comparison with another region",
    "s3-first": "first copy to an S3 endpoint",
    "s3": "backlog for an S3 endpoint",
    "s3-large": "the same, one object of 256 MiB",
    "import": "import from an S3 endpoint",
    "import-large": "the same, one object of 256 MiB",
}
MANY, ONE = (600, 100 * KIB), (1, 256 * MIB)
OF_MEMBERS = (4000, 100 * KIB)
COMPARED = (10_000, 1)
ENDPOINT = "archive"


def _body_files(site):
    return list(site.data_dir.glob("blobs/*/*"))


def _watch_files(site, load, seconds_max):
    """Return the rate from the first body on; the wait for a scheduled task does not count."""
    deadline = time.monotonic() + START_SECONDS
    while not _body_files(site) and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS / 5)
    started, count = time.monotonic(), 0
    while count < load.count and time.monotonic() - started < seconds_max:
        time.sleep(POLL_SECONDS)
        count = len(_body_files(site))
    return Arrival(count, count * load.size_bytes, time.monotonic() - started, count >= load.count)


def _members(line, manage, options):
    """Measure a region with a node at each side, each of which keeps all objects."""
    for round_trip_ms in (0, options.round_trip):
        line.shape(round_trip_ms)
        near, far = rs3gw_sites(line, manage=manage)
        far.env |= {name: near.env[name] for name in ("RS3GW_REGION", "RS3GW_CLUSTER_SECRET")}
        far.env["RS3GW_CLUSTER_SEED_NODES"] = near.address
        far.env["RS3GW_HEAL_INTERVAL"] = "2s"
        # As with old objects, no lane sends them beside the job.
        near.env |= {"RS3GW_EVENT_RETENTION": "0s", "RS3GW_TRIM_INTERVAL": "1s"}
        with running([near]):
            create_bucket(near, BUCKET)
            load = Load(*OF_MEMBERS)
            load.write(near)
            with far:
                for row in (
                    row for row in ("join", "repair", "drain") if row in ("join", *options.rows)
                ):
                    if row != "join":
                        line.shape(0)
                        _lose_bodies(far, load)
                        line.shape(round_trip_ms)
                    if row == "repair":
                        far.api("POST", "/api/cluster/healing/jobs", {"kind": "audit"})
                    elif row == "drain":
                        near.api("POST", f"/api/cluster/nodes/node-{NEAR}/leave", {})
                    yield row, _watch_files(far, load, options.seconds)


def _lose_bodies(site, load):
    def is_complete():
        jobs = site.api("GET", "/api/cluster/healing/jobs?state=running")["results"]
        is_busy = any(job["kind"] != "scrub" for job in jobs)
        return len(_body_files(site)) >= load.count and not is_busy

    site.wait_until_ready()
    wait_until(is_complete, START_SECONDS, "the node has all bodies")
    for path in _body_files(site):
        path.unlink()


def _job_when(site, name, condition):
    def job_if_so():
        job = site.api("GET", f"/api/jobs/{name}/")
        return condition(job) and job

    return wait_until(job_if_so, START_SECONDS, f"the job {name} goes on")


def _comparisons(line, manage, options):
    sites = rs3gw_sites(line, manage=manage)
    # Otherwise the new objects are left out as still on their way.
    sites[NEAR].env["RS3GW_COMPARE_MARGIN"] = "0s"
    with mirrored(sites, BUCKET) as (near, far):
        load = Load(*COMPARED)
        load.watch(far, load.write(near), START_SECONDS)
        for round_trip_ms in (0, options.round_trip):
            line.shape(round_trip_ms)
            order = {"kind": "verify", "region": REGIONS[FAR], "bucket": BUCKET}
            name = near.api("POST", "/api/jobs/", order)["name"]
            job = _job_when(near, name, lambda job: job["state"] == "done")
            yield "compare", Arrival(job["done_objects"], 0, job["worked_seconds"], is_whole=True)


def _endpoint(line, manage, options):
    """Measure a node and MinIO as its S3 endpoint."""
    sites = [Rs3gwSite(line, NEAR, manage=manage), MinioSite(line, FAR)]
    with running(sites) as (near, far):
        keys = {"access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
        region = {"name": ENDPOINT, "kind": "s3", "endpoints": [f"http://{far.address}"]}
        near.api("POST", "/api/regions/", region | keys)
        # The worker loads its S3 client now.
        warm_up = Load(1, KIB)
        _copy(line, near, far, warm_up, START_SECONDS, is_first=True)
        for row in (row for row in GROUPS[_endpoint] if row in options.rows):
            for number, round_trip_ms in enumerate((0, options.round_trip)):
                line.shape(round_trip_ms)
                load = Load(*(ONE if row.endswith("large") else MANY), bucket=f"{row}-{number}")
                if is_import := row.startswith("import"):
                    yield row, _import(line, near, far, load, options.seconds)
                else:
                    yield (
                        row,
                        _copy(line, near, far, load, options.seconds, is_first=row == "s3-first"),
                    )
                line.shape(0)
                load.watch(near if is_import else far, time.monotonic(), START_SECONDS)


def _copy(line, near, far, load, seconds_max, *, is_first):
    _wait_until_quiet(near)
    for site in (near, far):
        create_bucket(site, load.bucket)
    if is_first:
        load.write(near)
    before = line.counts()
    near.api(
        "POST", "/api/rules/", {"name": load.bucket, "bucket": load.bucket, "region": ENDPOINT}
    )
    started = _first_request(line, before)
    if not is_first:
        wait_until(near.jobs_are_done, START_SECONDS, "the empty bucket is copied")
        with near.paused():
            load.write(near)
        started = time.monotonic()
    return load.watch(far, started, seconds_max)


def _import(line, near, far, load, seconds_max):
    _wait_until_quiet(near)
    create_bucket(far, load.bucket)
    load.write(far)
    order = {"bucket": load.bucket, "region": ENDPOINT, "reads_through": False}
    before = line.counts()
    near.api("POST", "/api/imports/", order)
    return load.watch(near, _first_request(line, before), seconds_max)


def _wait_until_quiet(site):
    """Keep what is left of one row out of the next."""

    def is_quiet():
        jobs = site.api("GET", "/api/jobs/?kind=backfill&state=running")["results"]
        stats = site.api("GET", "/api/cluster/replication")["stats"]
        return not jobs and not stats["events_pending"]

    wait_until(is_quiet, START_SECONDS, "nothing is being copied")


def _first_request(line, before):
    """Wait until the worker has begun to use the line, and return the time."""
    deadline = time.monotonic() + START_SECONDS
    while line.counts() == before and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS / 5)
    return time.monotonic()


GROUPS = {
    _members: ("join", "repair", "drain"),
    _comparisons: ("compare",),
    _endpoint: ("s3-first", "s3", "s3-large", "import", "import-large"),
}


def table(manage, options):
    """Return the table of the chosen rows, without and with delay."""
    rates = {}
    for group, rows in GROUPS.items():
        if set(rows) & set(options.rows):
            with Line() as line:
                for row, arrival in group(line, manage, options):
                    log(row, arrival, line.counts())
                    rate = arrival.mb_per_second if row.endswith("large") else arrival.per_second
                    rates.setdefault(row, []).append(rate)
    lines = []
    for row, (close, distant) in rates.items():
        unit = "MB/s" if row.endswith("large") else "/s"
        cells = [f"{report.number(rate)} {unit}" for rate in (close, distant)]
        lines.append([ROWS[row], *cells, f"{distant / close:.2f}" if close else ""])
    return report.table(["Work", "0 ms", f"{options.round_trip:g} ms", "ratio"], lines)
