"""A node that has only its four drives loses that of its index, and nobody has to act."""

import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.faults.chaos.lab.drive_server import KEY, START_SECONDS, DriveServer
from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.objects import different_keys, put_many

BUCKET = "backups"


@pytest.fixture
def server(tmp_path):
    with DriveServer(tmp_path, size_mib=1024) as server:
        server.start()
        server.s3().create_bucket(Bucket=BUCKET)
        yield server


def index_drive(server):
    folder = re.findall(r"and (\S+) also has the index", server.log)[-1]
    return next(one for one in server.drives if str(one.mount_point) == folder)


def wait_for_recovery(server, count=1):
    def has_recovered():
        return server.log.count("with every change that was answered") >= count

    wait_until(has_recovered, START_SECONDS, "the node recovers its index")
    server.wait_until_ready()


def command(server, *words):
    env = server.env | {"RS3GW_DATA_DIR": server.pattern}
    done = subprocess.run(
        [sys.executable, MANAGE, *words], env=env, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def write(server, prefix):
    bodies = {f"{prefix}/{size}": os.urandom(size) for size in (900, 100_000, 2_000_000)}
    put_many(server.s3(), BUCKET, bodies)
    return bodies


class Restic:
    def __init__(self, server):
        self.source, self.reported = server.folder / "source", []
        self.source.mkdir()
        self._env = {
            "HOME": str(server.folder),
            "RESTIC_REPOSITORY": f"s3:http://{server.address}/{BUCKET}",
            "RESTIC_PASSWORD": "password",
            **dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), KEY, strict=True)),
        }
        assert self.run("init").returncode == 0

    def run(self, *words):
        line = ["restic", "--no-cache", *map(str, words)]
        return subprocess.run(line, env=self._env, capture_output=True, text=True, check=False)

    def back_up_until(self, is_enough):
        while not is_enough():
            (self.source / "file").write_bytes(os.urandom(2**20))
            self.reported += re.findall(
                r"snapshot (\w+) saved", self.run("backup", self.source).stdout
            )


def test_restic_backs_up_while_the_drive_of_the_index_and_one_more_die(server):
    assert "protected: 2 disks may fail" in server.log
    restic, wanted = Restic(server), [float("inf")]
    with ThreadPoolExecutor(1) as pool:
        client = pool.submit(restic.back_up_until, lambda: len(restic.reported) >= wanted[0])
        try:
            wait_until(lambda: len(restic.reported) >= 3, START_SECONDS, "three snapshots")
            dead = index_drive(server), server.drives[2]
            for drive in dead:
                drive.cut_power()
            wait_for_recovery(server)
        finally:
            wanted[0] = len(restic.reported) + 3
        client.result(START_SECONDS)

    restic.run("unlock", "--remove-all")
    listed = [one["short_id"] for one in json.loads(restic.run("snapshots", "--json").stdout)]
    assert set(restic.reported) <= set(listed) and index_drive(server) not in dead
    assert (check := restic.run("check", "--read-data")).returncode == 0, check.stderr
    assert json.loads(command(server, "unknown-files", "--json"))["files"] == 0


def test_no_drive_has_the_key_of_the_node(server, tmp_path):
    paths = ",".join(str(drive.mount_point) for drive in server.drives)
    command(server, "backup", "secrets", "--from-disks", paths, "--output", str(tmp_path / "out"))
    key = (tmp_path / "out/secret_key").read_bytes()
    files = [file for one in server.drives for file in one.mount_point.rglob("*") if file.is_file()]
    assert [file for file in files if key in file.read_bytes()] == []


def test_index_on_a_drive_that_returns_is_known_to_be_old(server):
    bodies, first = write(server, "a"), index_drive(server)
    first.pull()
    wait_for_recovery(server)
    bodies |= write(server, "b")
    second = index_drive(server)
    server.kill()

    first.mount()
    server.start()
    assert index_drive(server) is second and f"{first.mount_point} has an older index" in server.log
    bodies |= write(server, "c")
    server.kill()

    # Now only the old one is left.
    second.pull()
    server.start()
    wait_for_recovery(server, count=2)
    assert index_drive(server) is first
    assert different_keys(server.s3(), BUCKET, bodies) == []


def test_index_moves_off_a_drive_that_fails_just_after_a_start(server):
    bodies = write(server, "a")
    server.kill()
    server.start()
    index_drive(server).pull()
    wait_for_recovery(server)
    assert different_keys(server.s3(), BUCKET, bodies) == []


def test_index_moves_off_a_drive_that_hangs(server):
    bodies, hung = write(server, "a"), index_drive(server)
    hung.freeze()
    try:
        with pytest.raises(BotoCoreError):
            server.s3(read_timeout=2).put_object(Bucket=BUCKET, Key="b")
        wait_for_recovery(server)
        bodies |= write(server, "c")
        assert different_keys(server.s3(), BUCKET, bodies) == []
    finally:
        hung.thaw()


def test_node_with_full_drives_deletes_and_takes_writes_again(tmp_path):
    with DriveServer(tmp_path, size_mib=160) as server:
        server.start()
        s3, keys = server.s3(), []
        s3.create_bucket(Bucket=BUCKET)

        def put(size):
            try:
                s3.put_object(Bucket=BUCKET, Key=(key := str(len(keys))), Body=os.urandom(size))
            except ClientError:
                return False
            return keys.append(key) or True

        for size in (8_000_000, 400_000, 16_000):
            while put(size):
                pass
        for key in keys:
            s3.delete_object(Bucket=BUCKET, Key=key)
        wait_until(lambda: time.sleep(1) or put(8_000_000), 400, "the node has room again")

        def is_protected():
            return (
                "later change" in (said := command(server, "protection"))
                and "fail with" not in said
            )

        wait_until(is_protected, 200, "the index is on its drives again")
        index_drive(server).cut_power()
        wait_for_recovery(server)
        assert [one["Key"] for one in s3.list_objects_v2(Bucket=BUCKET)["Contents"]] == keys[-1:]
