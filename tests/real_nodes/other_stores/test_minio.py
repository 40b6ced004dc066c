"""Real nodes take over from a real MinIO under load."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from hashlib import sha256

import pytest

from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER, MinioServer, history
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.servers import patience

BUCKETS = ("left-plain", "left-versions")


class Application:
    """Writes, deletes and reads its own keys, and checks that each read shows its last write."""

    def __init__(self, s3, bucket, prefix):
        self.s3, self.bucket, self.prefix = s3, bucket, prefix
        self.objects, self.version_ids, self.steps = {}, {}, 0

    def run(self, stop):
        rng = random.Random(self.prefix)
        while not stop.wait(0.15 * patience()):
            s3, key = self.s3, f"{self.prefix}{rng.randrange(12)}"
            assert self.read(s3, key) == self.objects.get(key), (self.bucket, key)
            if rng.random() < 0.2:
                s3.delete_object(Bucket=self.bucket, Key=key)
                self.objects.pop(key, None)
            else:
                data = self.objects[key] = rng.randbytes(rng.choice((20, 20_000)))
                answer = s3.put_object(Bucket=self.bucket, Key=key, Body=data)
                self.version_ids.setdefault(key, []).insert(0, answer.get("VersionId"))
            self.steps += 1

    def read(self, s3, key):
        try:
            return s3.get_object(Bucket=self.bucket, Key=key)["Body"].read()
        except s3.exceptions.NoSuchKey:
            return None

    def check(self, s3):
        found = history(s3, self.bucket, self.prefix)["Versions"]
        current = {row["Key"]: row["body"] for row in found if row["is"]}
        assert current == {key: sha256(data).hexdigest() for key, data in self.objects.items()}
        if self.bucket == "left-versions":
            written = [one for _, some in sorted(self.version_ids.items()) for one in some]
            assert [row["VersionId"] for row in found] == written


def start_import(cluster, node, minio):
    secret = minio.directory / "secret"
    secret.write_text(SECRET_KEY)
    words = ["import_minio", minio.url, "--access-key", ROOT_USER, "--secret-key-file", secret]
    words += ["--bucket-export", minio.export("bucket"), "--iam-export", minio.export("iam")]
    cluster.manage(node["node_id"], *words)


@pytest.fixture
def two(clusters):
    cluster = clusters.get(topology="us-east-1:2")
    cluster.wait_healthy()
    return cluster


@pytest.fixture
def minio():
    with MinioServer() as server:
        server.mc("mb old/left-plain")
        server.mc("mb --with-versioning old/left-versions")
        server.mc(f"admin user add old app {SECRET_KEY}")
        server.mc("admin group add old apps app")
        server.mc("admin policy attach old readwrite --group apps")
        yield server


def test_migration_under_load_keeps_access_keys_and_data(two, minio):
    first, old, stop = two.nodes[0], minio.client("app"), threading.Event()
    new = [two.client_with(node, "app", SECRET_KEY) for node in two.nodes]
    early, late = ([Application(old, one, name) for one in BUCKETS] for name in ("early/", "late/"))
    apps = early + late

    def work(steps):
        goals = {app: app.steps + steps for app in apps}
        wait_until(
            lambda: all(a.steps >= goals[a] for a in apps) or any(one.done() for one in running),
            120,
            "the applications go on",
        )

    def wait_for(field, value):
        def is_reached():
            return {job[field] for job in two.api(first, "GET", "/api/imports/")["results"]} == {
                value
            }

        wait_until(is_reached, 180, f"the imports are {value}")

    with ThreadPoolExecutor(len(apps)) as pool:
        running = [pool.submit(app.run, stop) for app in apps]
        try:
            work(10)
            start_import(two, first, minio)
            wait_until(lambda: not two.waiting_events(first), 60, "both nodes know of the import")
            early[0].s3, early[1].s3 = new
            wait_for("phase", "ready")
            work(5)
            late[1].s3, late[0].s3 = new
            work(2)
            for bucket in BUCKETS:
                two.api(first, "POST", f"/api/imports/{bucket}/finish/", {"deletes": "apply"})
            wait_for("state", "done")
            work(10)
            minio.stop()
            work(3)
        finally:
            stop.set()
    for app, outcome in zip(apps, running, strict=True):
        outcome.result()
        for s3 in new:
            app.check(s3)
