"""The cost of a mirror with many buckets, and of its fail-overs: `make bench-mirror`."""

import argparse
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import psutil
from botocore.exceptions import ClientError

from tests.bench import report
from tests.probe.cluster import DevCluster

EAST, WEST = "us-east-1", "eu-west-1"
BUCKETS = 5000
OBJECTS = 5
IDLE_SECONDS = 60
STEP_SECONDS_MAX = 1200
READS = ("/api/mirrors/", "/api/overview", "/api/failover", "/api/rules/", "/api/cluster/sync")
INTRO = """\
`make bench-mirror` mirrors {buckets:,} buckets between two regions of one node each ({database}).
Every 10th bucket has versioning, and every 50th has {objects} objects. The processor time is that
of both nodes together, with their background work.

{facts}

"""


def bucket_name(number):
    return f"bucket-{number:05}"


class MirrorBench:
    def __init__(self, cluster, count):
        self.cluster, self.count, self.rows = cluster, count, []
        self.east, self.west = cluster.nodes
        self.clients = {node["region"]: cluster.s3(node) for node in cluster.nodes}

    def processor_seconds(self):
        roots = [psutil.Process(pid) for n in self.cluster.nodes for pid in n["pids"].values()]
        processes = {one for root in roots for one in (root, *root.children(recursive=True))}
        return sum(sum(one.cpu_times()[:4]) for one in processes)

    @contextlib.contextmanager
    def step(self, name):
        started, used = time.monotonic(), self.processor_seconds()
        yield
        seconds, used = time.monotonic() - started, self.processor_seconds() - used
        figures = [report.number(one) for one in (seconds, used, 1000 * used / self.count)]
        self.rows.append([name, f"{figures[0]} s", f"{figures[1]} s", f"{figures[2]} ms"])

    def wait(self, condition, pause_seconds):
        """Poll slowly, because the answers cost processor time too."""
        deadline = time.monotonic() + STEP_SECONDS_MAX
        while (asked_at := time.monotonic()) < deadline:
            if condition():
                return
            time.sleep(min(30, max(pause_seconds, 10 * (time.monotonic() - asked_at))))
        raise TimeoutError(f"The step after these did not end: {self.rows}")

    def create_bucket(self, number):
        s3, name = self.clients[EAST], bucket_name(number)
        s3.create_bucket(Bucket=name)
        if number % 10 == 0:
            s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        for key in range(0 if number % 50 else OBJECTS):
            s3.put_object(Bucket=name, Key=f"key-{key}", Body=b"text")

    def is_copied(self):
        groups = self.cluster.api(self.east, "GET", f"/api/mirrors/{WEST}")["buckets"]
        return groups["copied"]["count"] == self.count

    def is_main(self, node):
        mirror = self.cluster.api(node, "GET", f"/api/failover?buckets={bucket_name(0)}")["mirror"]
        phase = (mirror["decision"] or {}).get("phase")
        assert phase != "cancelled", mirror["status"]
        return (mirror["main_site"], phase) == (node["region"], "done")

    def has_object(self, region, bucket, key):
        try:
            return bool(self.clients[region].head_object(Bucket=bucket, Key=key))
        except ClientError:
            return False

    def write_and_wait(self, source, destination, key):
        """Write to the oldest bucket and to a new one, and wait for both copies."""
        self.clients[source].create_bucket(Bucket=key)
        for bucket in (bucket_name(0), key):
            self.clients[source].put_object(Bucket=bucket, Key=key, Body=b"text")
        for bucket in (bucket_name(0), key):
            self.wait(lambda bucket=bucket: self.has_object(destination, bucket, key), 0.5)

    def promote(self, node, **options):
        body = {"region": node["region"], **options}
        self.cluster.api(node, "POST", "/api/failover/promote", body)

    def check_copies(self):
        s3 = self.clients[WEST]
        assert len(s3.list_buckets()["Buckets"]) == self.count
        for name in map(bucket_name, range(0, self.count, 50)):
            assert s3.list_objects_v2(Bucket=name)["KeyCount"] == OBJECTS
            assert s3.get_bucket_versioning(Bucket=name)["Status"] == "Enabled"

    def run(self):
        pause_seconds = 2
        with self.step("create the buckets"), ThreadPoolExecutor(4) as pool:
            list(pool.map(self.create_bucket, range(self.count)))
        with self.step("first copy"):
            self.cluster.api(self.east, "POST", "/api/mirrors/", {"region": WEST})
            self.cluster.api(self.west, "POST", f"/api/mirrors/{EAST}/accept")
            self.wait(self.is_copied, pause_seconds)
        self.check_copies()
        with self.step("forced fail-over: the request"):
            self.promote(self.west, force=True)
        with self.step("then a new bucket and a write reach the old main region"):
            self.write_and_wait(WEST, EAST, "after-forced")
        with self.step("then both regions confirm it"):
            self.wait(lambda: self.is_main(self.west), pause_seconds)
        for name, node, other in (("fail-back", self.east, WEST), ("fail-over", self.west, EAST)):
            with self.step(f"planned {name}"):
                self.promote(node)
                self.wait(lambda node=node: self.is_main(node), pause_seconds)
                self.write_and_wait(node["region"], other, f"after-{name}")
        for path in READS:
            with self.step(f"`GET {path}`"):
                self.cluster.api(self.west, "GET", path)
        for name in ("the next minute, with the work that follows a fail-over", "then idle"):
            with self.step(name):
                time.sleep(IDLE_SECONDS)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--buckets", type=int, default=BUCKETS)
    parser.add_argument("--database", choices=("sqlite", "postgres"), default="sqlite")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    intro = INTRO.format(**vars(options), objects=OBJECTS, facts=report.facts())
    with DevCluster(
        topology=f"{EAST}:1,{WEST}:1", mode="async", database=options.database
    ) as nodes:
        bench = MirrorBench(nodes, options.buckets)
        bench.run()
    table = report.table(["Step", "Time", "Processor time", "Per bucket"], bench.rows)
    report.publish("mirror", intro + table, options.write_docs)


if __name__ == "__main__":
    main()
