"""A lone node loses its database, or its machine and two disks, and comes back by the guide."""

import json
import os
import subprocess
from collections import Counter
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.machines import Machine, commands_in
from tests.real_nodes.backups.object_kinds import all_versions, fill

pytestmark = pytest.mark.timeout(900)
SECONDS, CODED = 180, 700_000
# Five objects, one part, and the object that is deleted.
CODED_BODIES = 7
RECOVER_HERE, RECOVER, CONFIRM = (script for _, script in commands_in("recover-from-disks.md"))


class Mounts:
    """A mount namespace with an empty /mnt, which this process sees at `root`."""

    def __init__(self, stack):
        command = ["unshare", "--mount", "sh", "-ec", "mount -t tmpfs none /mnt; echo; exec cat"]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert stack.enter_context(holder).stdout.readline()
        self._stack, self._enter = stack, f"nsenter --mount --target {holder.pid}"
        self.root = Path(f"/proc/{holder.pid}/root/mnt")

    def run(self, script):
        subprocess.run([*self._enter.split(), "sh", "-ec", f"cd /mnt; {script}"], check=True)

    def add(self, names):
        for name in names:
            self.run(f"mkdir {name}; mount -t tmpfs -o size=8g none {name}")

    def machine(self, first=None):
        machine = Machine("east-1", first=first)
        machine.install(MANAGE, f'{self._enter} env -C "$PWD"')
        machine.add_settings({"RS3GW_BLOB_GRACE": "2"})
        self._stack.callback(machine.remove)
        return machine

    def backups(self):
        heads = self.root.glob("*/*/index/*.rs3gw-region")
        return {h.parents[2].name: datetime.fromisoformat(h.name[:16]).timestamp() for h in heads}

    def files(self):
        return {path: path.stat().st_mtime_ns for path in self.root.rglob("*")}

    def is_coded(self, but=0):
        pieces = Counter(path.name[:64] for path in self.root.glob("*/*/pieces/*/*.2.?"))
        whole = {path.name for path in self.root.glob("*/*/blobs/*/*")}
        return sum(n == 4 and name not in whole for name, n in pieces.items()) >= CODED_BODIES - but


@pytest.fixture
def mounts():
    with ExitStack() as stack:
        yield Mounts(stack)


def test_two_of_four_disks_bring_every_object_back(mounts):
    mounts.add("1234")
    old = mounts.machine()
    old.start_region("--disks /mnt/1,/mnt/2,/mnt/3,/mnt/4")
    old.wait_until_ready()
    old.shell("rs3gw protection set --disks 2 --yes --wait")
    s3 = old.s3(old.printed_key)
    fill(s3, sizes=(0, 500, 70_000, CODED))
    s3.put_object(Bucket="busy", Key="deleted", Body=os.urandom(CODED))
    wait_until(mounts.is_coded, SECONDS, "coding")
    s3.delete_object(Bucket="busy", Key="deleted")
    s3.put_object(Bucket="busy", Key="later", Body=os.urandom(70_000))
    before = all_versions(s3)
    old.kill()

    dead = sorted(mounts.backups())[:2]
    b, a = sorted(set("1234") - set(dead))
    with_backup = "/mnt/a" if a in mounts.backups() else "/mnt/b"
    mounts.run(f"mkdir a b; mount -o bind,ro {a} a; mount --bind {b} b; umount -l 1 2 3 4")
    new = mounts.machine(first=old)
    refusal = new.shell("! rs3gw setup --disks /mnt/a,/mnt/b --address 10.0.0.5 2>&1")
    assert "setup --recover" in refusal
    serve = f"RS3GW_BODY_DIRS=/mnt/a,/mnt/b RS3GW_BIND_ADDR=127.0.0.1:{new.port} rs3gw serve"
    assert "setup --recover" in new.shell(f"! {serve} 2>&1")
    one_disk = RECOVER.replace("/mnt/a,/mnt/b", with_backup).replace("--systemd", "2>&1")
    assert "too few shares" in new.shell(f"! {one_disk}")
    new.start(RECOVER)
    new.wait_until_ready()

    s3 = new.s3(old.printed_key)
    assert all_versions(s3) == before
    assert "cannot be read" not in new.log and "needs no confirmation" in new.log
    mounts.run("mount -o remount,bind,rw a"), mounts.add("cd")
    new.shell("rs3gw disks add /mnt/c\nrs3gw disks add /mnt/d")
    wait_until(
        lambda: mounts.is_coded(but=1) and len(mounts.backups()) == 3, SECONDS, "the rebuild"
    )
    assert all_versions(s3) == before
    assert json.loads(new.shell("rs3gw unknown-files --json"))["files"] == 0


def test_node_with_a_lost_database_prints_the_command_that_brings_it_back(mounts):
    mounts.add("1234")
    node = mounts.machine()
    node.start_region("--disks /mnt/1,/mnt/2,/mnt/3,/mnt/4")
    node.wait_until_ready()
    s3 = node.s3(node.printed_key)
    fill(s3, sizes=(500, CODED))
    before = all_versions(s3)
    node.kill(), node.shell("cp -a data old"), node.restart()
    node.shell("rs3gw protection set --disks 2 --yes --wait")
    accidents = {
        "is empty": "rm data/rs3gw.sqlite3*",
        "is damaged": "rm data/rs3gw.sqlite3*; seq 9999 > data/rs3gw.sqlite3",
        "is older than the disks": "rm -r data; mv old data",
    }
    for problem, accident in accidents.items():
        node.kill()
        node.shell(accident)
        files = mounts.files()
        for command in ("serve", "status"):
            said = " ".join(node.shell(f"! rs3gw {command} 2>&1").split())
            assert problem in said and RECOVER_HERE.strip() in said
        assert mounts.files() == files
        node.start(f"{RECOVER_HERE}exec rs3gw serve")
        node.wait_until_ready()
        assert all_versions(s3) == before
    node.shell(f"{CONFIRM.strip()} --yes")
    assert len(list(node.folder.glob("data/before-recovery-*/rs3gw.sqlite3"))) == 1
