"""Temporary disk faults: clear responses, no data loss, automatic recovery."""

import contextlib
import hashlib
import random
import shutil
import sqlite3
import tempfile
from pathlib import Path

import pytest

from tests.faults.chaos.lab.shim import Shim, build
from tests.faults.crash.audit import DATABASE, Audit
from tests.faults.crash.client import Client, NoAnswerError
from tests.faults.crash.node import CrashNode

BUCKET = "disk"
SMALL_BYTES, LARGE_BYTES = 2_000, 300_000
SLOW_MS = 300
PAGE_BYTES = 4096
REFUSED = {503, 507}
CHANGES = "write fsync open rename unlink truncate mkdir link"
# What the disk does: operations and how they fail, one rule each; and whether it takes a small
# write, which goes to the database alone, and a large one, which goes to a file first.
WRITE_FAULTS = {
    "cannot write": ([("write", {"error": "EIO"})], (False, False)),
    "is full": ([("write", {"error": "ENOSPC"})], (False, False)),
    "takes no new file": ([("open", {"error": "ENOSPC", "path": "incoming"})], (True, False)),
    "does not rename": ([("rename", {"error": "EIO"})], (True, False)),
    "does not sync": ([("fsync", {"error": "EIO"})], (False, False)),
    "is read-only": ([(CHANGES, {"error": "EROFS"})], (False, False)),
    # As ext4 does at the first error when it is mounted with errors=remount-ro.
    "becomes read-only": (
        [("write", {"error": "EIO"}), ("unlink", {"error": "EROFS"})],
        (False, False),
    ),
    "writes in pieces": ([("write", {"action": "short"})], (True, True)),
    "is slow": ([("fsync", {"action": "delay", "delay_ms": SLOW_MS})], (True, True)),
}


class Lab:
    """One node whose disk fails on demand, and what its clients may expect to find."""

    def __init__(self, directory):
        self.shim = Shim(directory / "control", build(directory))
        self.node = CrashNode(directory / "data", settings=self.shim.env())
        self.node.directory.mkdir()
        self.client = None
        # What each key may hold: one value, or two while nobody knows.
        self.allowed = {}

    def start(self):
        """Start the node, and speak to it from now on."""
        self.node.start()
        self.stop_talking()
        self.client = Client(self.node.port)

    def stop_talking(self):
        """Close the connection to the node."""
        if self.client is not None:
            self.client.close()

    def rule(self, operations, *, path="", **words):
        """Let file operations below the data directory fail."""
        self.shim.rule(operations, path=f"/data/{path}", **words)

    def write(self, key, body):
        """Write a key, or delete it when `body` is None; return whether that was acknowledged."""
        method, done = ("DELETE", 204) if body is None else ("PUT", 200)
        status = self.client.send(method, BUCKET, key, body=body or b"").status
        assert status == done or status in REFUSED, status
        before = self.allowed.get(key, {None})
        self.allowed[key] = {body} if status == done else before | {body}
        return status == done

    def read(self, key):
        """Return what a key holds, None when there is nothing; an answer that fails is an error."""
        answer = self.client.ask("GET", BUCKET, key, expected=(200, 404))
        return answer.body if answer.status == 200 else None

    def check(self):
        """Each key holds what was acknowledged, or else what it held before, and can be written."""
        for key, allowed in self.allowed.items():
            assert self.read(key) in allowed, key
            assert self.write(key, random.randbytes(len(next(iter(allowed)) or b"x")))


@pytest.fixture(scope="module")
def lab():
    directory = Path(tempfile.mkdtemp(prefix="rs3gw-disk-"))
    made = Lab(directory)
    made.node.migrate()
    made.start()
    made.client.ask("PUT", BUCKET)
    yield made
    made.stop_talking()
    made.node.stop()
    made.shim.close()
    shutil.rmtree(directory)


@pytest.fixture
def keys(lab, request):
    """Keys of this test's own: small and large, to be replaced, deleted and read."""
    name = request.node.callspec.id.replace(" ", "-") if hasattr(request.node, "callspec") else "k"
    found = {}
    for size, size_bytes in (("small", SMALL_BYTES), ("large", LARGE_BYTES)):
        for use in ("replaced", "deleted", "read"):
            found[use, size] = f"{name}/{use}-{size}"
            assert lab.write(found[use, size], random.randbytes(size_bytes))
        found["new", size] = f"{name}/new-{size}"
    yield found
    lab.shim.clear()


@pytest.mark.parametrize("fault", WRITE_FAULTS)
def test_failed_disk_write_is_not_acknowledged(lab, keys, fault):
    rules, (takes_small, takes_large) = WRITE_FAULTS[fault]
    for slot, (operations, words) in enumerate(rules):
        lab.rule(operations, slot=slot, **words)
    for use in ("new", "replaced"):
        assert lab.write(keys[use, "small"], random.randbytes(SMALL_BYTES)) == takes_small
        assert lab.write(keys[use, "large"], random.randbytes(LARGE_BYTES)) == takes_large
    assert lab.write(keys["deleted", "large"], None) == takes_small
    for size in ("small", "large"):
        assert lab.read(keys["read", size]) in lab.allowed[keys["read", size]]
    assert lab.shim.fired()

    lab.shim.clear()
    lab.check()


def test_failed_fsync_is_indeterminate_and_later_writes_are_refused(lab, keys):
    lab.rule("fsync", error="EIO")
    for key in ("unsynced", "refused"):
        answer = lab.client.ask("PUT", BUCKET, key, body=b"x", expected=(503,))
        may_stay = answer.headers.get("x-rs3gw-write-outcome") == "indeterminate"
        assert may_stay or lab.read(key) is None
    assert not may_stay


def test_failed_disk_read_returns_500_and_recovers(lab, keys):
    lab.rule("read", path="blobs")
    assert lab.client.send("GET", BUCKET, keys["read", "large"]).status == 500
    assert lab.read(keys["read", "small"]) in lab.allowed[keys["read", "small"]]
    lab.rule("read", path="rs3gw.sqlite3")
    for size in ("small", "large"):
        answer = lab.client.send("GET", BUCKET, keys["read", size])
        assert answer.status >= 500 or answer.body in lab.allowed[keys["read", size]]

    lab.shim.clear()
    lab.check()


def test_read_error_midway_aborts_response_and_queues_check(lab, keys):
    (body,) = lab.allowed[keys["read", "large"]]
    # The first byte can be read, and what follows it cannot.
    lab.rule("read", path="blobs", skip=1)
    with pytest.raises(NoAnswerError):
        lab.client.send("GET", BUCKET, keys["read", "large"])
    lab.shim.clear()
    with contextlib.closing(sqlite3.connect(lab.node.directory / DATABASE)) as database:
        noted = database.execute("SELECT sha256 FROM replication_healingitem").fetchall()
    assert (hashlib.sha256(body).hexdigest(),) in noted
    assert lab.read(keys["read", "large"]) == body


def test_missing_body_file_returns_500(lab, keys):
    (body,) = lab.allowed[keys["read", "large"]]
    name = hashlib.sha256(body).hexdigest()
    path = lab.node.directory / "blobs" / name[:2] / name
    aside = path.rename(path.with_suffix(".aside"))
    assert lab.client.send("GET", BUCKET, keys["read", "large"]).status == 500
    aside.rename(path)
    assert lab.read(keys["read", "large"]) == body


def test_corrupt_database_returns_500_instead_of_wrong_data(lab, keys):
    lab.node.stop()
    path = lab.node.directory / DATABASE
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    sound = path.read_bytes()
    key = keys["read", "small"]
    pages = [sound[start : start + PAGE_BYTES] for start in range(0, len(sound), PAGE_BYTES)]
    rotten = [bytes(PAGE_BYTES) if key.encode() in page else page for page in pages]
    path.write_bytes(b"".join(rotten))
    lab.start()
    for method in ("GET", "HEAD", "PUT"):
        assert lab.client.send(method, BUCKET, key).status == 500

    lab.node.stop()
    for suffix in ("-wal", "-shm"):
        Path(f"{path}{suffix}").unlink(missing_ok=True)
    path.write_bytes(sound)
    lab.start()
    lab.check()


def test_data_is_intact_after_disk_faults_and_kill(lab):
    lab.node.kill()
    lab.node.wait_dead()
    Audit(lab.node).check()
    lab.start()
    lab.check()
