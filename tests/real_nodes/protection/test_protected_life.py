"""One life under a writer, by the commands of the guide. Each step compares every object."""

import hashlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import cycle

import pytest

from rs3gw.storage.core.pieces import CODED_BYTES_MIN, piece_of
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import HOSTS, Machine, commands_in, token_in
from tests.helpers.servers import PostgresServer

BUCKET, SECONDS = "life", 120
BACKUP_KEY = "b" * 32
PAUSE_SECONDS = 1.0
INLINE_BYTES = 500
PROTECT = "rs3gw protection set --disks 2 --yes --wait"


class Objects:
    """What the region has acknowledged. A plain object has the hash of its body as its key."""

    def __init__(self, machine, count=16):
        self._s3, self._bodies = machine.s3(machine.printed_key), {}
        self._sizes = cycle((1_200_001, 40_000, CODED_BYTES_MIN, INLINE_BYTES))
        self._s3.create_bucket(Bucket=BUCKET)
        self._put_encrypted_parts()
        for _ in range(count):
            self._put()

    def _put(self):
        body = os.urandom(next(self._sizes))
        self._s3.put_object(Bucket=BUCKET, Key=(key := hashlib.sha256(body).hexdigest()), Body=body)
        self._bodies[key] = body

    def _put_encrypted_parts(self):
        upload, bodies = {"Bucket": BUCKET, "Key": "parts"}, [os.urandom(5 * 2**20), b"end"]
        begun = self._s3.create_multipart_upload(**upload, ServerSideEncryption="AES256")
        upload["UploadId"] = begun["UploadId"]
        parts = [
            {
                "PartNumber": n,
                "ETag": self._s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"],
            }
            for n, body in enumerate(bodies, 1)
        ]
        self._s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self._bodies["parts"] = b"".join(bodies)

    @contextmanager
    def written_through(self, machine):
        """Keep writing; no write may fail."""
        self._s3, must_stop = machine.s3(machine.printed_key), threading.Event()

        def write():
            while not must_stop.wait(PAUSE_SECONDS):
                self._put()

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                must_stop.set()
            writer.result()

    def so_far(self):
        return self._bodies.copy()

    def keep_only(self, keys):
        self._bodies = {key: self._bodies[key] for key in keys}

    def compare(self, *machines):
        clients = cycle([machine.s3(machine.printed_key) for machine in machines])
        for key, body in self.so_far().items():
            is_same = next(clients).get_object(Bucket=BUCKET, Key=key)["Body"].read() == body
            assert is_same, key


def other_forms(bodies, disks, k, count):
    """Return the objects that are not `count` pieces, or three copies, on as many disks."""
    found = {}
    for key, body in bodies.items():
        if key != "parts" and len(body) > INLINE_BYTES:
            files = [path for disk in disks.working for path in disk.glob(f"*/*/{key[:2]}/{key}*")]
            wanted = [k] * count if len(body) >= CODED_BYTES_MIN else [1] * 3
            are_apart = len({path.parents[3] for path in files}) == len(files)
            if [piece_of(path.name).k for path in files] != wanted or not are_apart:
                found[key] = files
    return found


@pytest.fixture
def new_machine(disks):
    with ExitStack() as stack:

        def make(name, first=None):
            machine = Machine(name, first=first)
            stack.callback(machine.remove)
            return machine

        yield make


def join(first, machines, disks):
    for machine in machines:
        token = token_in(first.shell("rs3gw join-token create --approved"))
        flags = f"--name {machine.name} --disks {disks.new(2)} --address {HOSTS[machine.name]}"
        machine.start(f"rs3gw setup {token} {flags} --systemd")
    for machine in machines:
        machine.wait_until_ready()


def restore(machine, backups, disks):
    (machine.folder / "backup.key").write_text(BACKUP_KEY)
    (_, setup), (_, confirm) = commands_in("backups.md", "Bring a lost region back")
    machine.start(setup.replace("/var/backups/rs3gw", f"{backups} --disks {disks.new(4)}"))
    machine.wait_until_ready()
    machine.shell(f"{confirm.strip()} --yes")


def test_objects_survive_growth_dead_disks_a_restore_and_the_way_back(new_machine, disks, tmp_path):
    def reach(machine, command, k, count):
        stored = objects.so_far()
        printed = machine.shell(command)
        assert not other_forms(stored, disks, k, count), printed

    first = new_machine("east-1")
    first.start_region(f"--disks {disks.new(4)}")
    first.wait_until_ready()
    objects = Objects(first)
    machines = [first, new_machine("east-2", first), new_machine("east-3", first)]
    with objects.written_through(first):
        reach(first, PROTECT, 2, 4)
        objects.compare(first)

        before = objects.so_far()
        first.shell(f"rs3gw disks add {disks.new(1)}")
        fifth = disks.working[-1]
        wait_until(
            lambda: any(p.name[:64] in before for p in fifth.glob("*/pieces/*/*")),
            SECONDS,
            "pieces move",
        )
        objects.compare(first)

        join(first, machines[1:], disks)
        reach(first, PROTECT, 4, 6)
        objects.compare(*machines)

        # Of one machine, because a write of the last moments is only on two.
        disks.destroy(*disks.working[:2])
        objects.compare(*machines)
        before = objects.so_far()
        wait_until(lambda: not other_forms(before, disks, 4, 6), SECONDS, "pieces are rebuilt")

        (first.folder / "backup.key").write_text(BACKUP_KEY)
        first.shell(f"rs3gw backup schedule {tmp_path} --key-file backup.key")
    for machine in machines:
        machine.kill()
    disks.destroy(*disks.working)
    objects.keep_only(before)

    restore(restored := new_machine("east-1", first), tmp_path, disks)
    with objects.written_through(restored):
        objects.compare(restored)
        reach(restored, PROTECT, 2, 4)
        objects.compare(restored)
        reach(restored, "rs3gw protection set --copies-only --yes --wait", 1, 3)
        objects.compare(restored)


@pytest.fixture
def postgres():
    server = PostgresServer()
    server.start()
    yield server
    server.stop()


def test_unequal_disks_without_room_for_both_forms_are_coded(postgres, new_machine, disks):
    machine, paths = new_machine("east-1"), f"{disks.new(3, '100m')},{disks.new(2, '60m')}"
    flags = f"--disks {paths} --set RS3GW_DATABASE_URL={postgres.url} --address {HOSTS['east-1']}"
    flags += " --survive-disks 0"
    machine.start(f"rs3gw setup --region us-east-1 {flags} && exec rs3gw serve --init --worker")
    machine.wait_until_ready()
    # 165 of 420 MiB as one copy, and twice that as pieces.
    objects = Objects(machine, count=380)
    printed = machine.shell(PROTECT)
    assert not other_forms(objects.so_far(), disks, 2, 4), printed
    disks.destroy(*disks.working[:2])
    objects.compare(machine)
