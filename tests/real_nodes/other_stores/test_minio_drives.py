"""`server` and `setup` start on the drives of a real MinIO; each is a tmpfs, which needs root."""

import shutil
import subprocess
from types import SimpleNamespace

import pytest

from tests.clients.drivers.restic_client import Restic
from tests.faults.crash.client import SECRET_KEY
from tests.helpers import minio_volumes
from tests.helpers.minio_server import ROOT_USER
from tests.helpers.minio_volumes import BUCKETS, MIB, content, everything, files_of
from tests.helpers.servers import wait_until
from tests.real_nodes.other_stores.takeover_nodes import DONE, Node, hanging, minio_on_drives

ALL_BUCKETS = (*BUCKETS, "restic")


def restic(url):
    keys = {"access_key": ROOT_USER, "secret_key": SECRET_KEY}
    return Restic(SimpleNamespace(url=url, region="us-east-1", ca_file=None, **keys))


@pytest.mark.parametrize("is_oldest", [False, True], ids=["newest", "oldest"])
@pytest.mark.parametrize("drives", [1, 4])
def test_one_changed_line_and_the_way_back(tmp_path, drives, is_oldest):
    # The oldest MinIO takes no upload in parts on a small drive.
    with minio_on_drives(drives, 4000, is_oldest=is_oldest) as minio, Node(minio, tmp_path) as node:
        minio_volumes.fill(minio)
        (minio.directory / "by-mc").write_bytes(content(11 * MIB))
        minio.mc("put --part-size 5MiB by-mc old/photos/by-mc")
        restic(minio.url).create_bucket("restic")
        restic(minio.url).put("restic", "file", content(40 * MIB), {})
        seen = everything(minio.s3, ALL_BUCKETS)
        assert "MinIO still runs" in node.run(*node.server).stderr
        minio.shut_down()
        files = files_of(minio.drives)

        node.start()
        assert node.api("POST", "imports/restic/pause/")["percent"] < 100
        assert everything(node.s3, ALL_BUCKETS) == seen
        restic(node.url).check("restic")
        node.s3.put_object(Bucket="empty", Key="later", Body=b"here")
        node.api("POST", "imports/restic/resume/")
        node.process.kill_all()
        node.start()
        node.wait_for(DONE)
        assert node.api("GET", "protection")["wanted"]["disks"] == drives // 2
        assert files_of(minio.drives) == files

        minio.start()
        assert everything(minio.s3, ALL_BUCKETS) == seen
        node.wait_for("MinIO runs on this node's drives")
        minio.shut_down(), node.process.stop()
        node.start()
        node.wait_for(DONE)
        node.remove_minios_files(), node.process.stop()
        for dead in minio.drives[: drives // 2]:
            shutil.rmtree(dead / ".rs3gw")
        node.start()

        assert node.s3.get_object(Bucket="empty", Key="later")["Body"].read() == b"here"
        node.s3.delete_object(Bucket="empty", Key="later")
        assert everything(node.s3, ALL_BUCKETS) == seen
        restic(node.url).check("restic")
        assert node.run("buckets", RS3GW_DATA_DIR=minio.pattern).stdout.count("photos") == 1


def test_takeover_begins_although_a_drive_hangs(tmp_path):
    with minio_on_drives(4, 300) as minio, Node(minio, tmp_path) as node:
        minio.s3.create_bucket(Bucket="photos")
        minio.s3.put_object(Bucket="photos", Key="a", Body=content(MIB))
        minio.shut_down()
        node.env["RS3GW_DISK_TIMEOUT"] = "5s"

        with hanging(minio.drives[0]):
            node.start()
            assert node.s3.get_object(Bucket="photos", Key="a")["Body"].read() == content(MIB)

        assert f"No answer came from {minio.drives[0]}" in node.process.log()


def test_room_decides_how_many_drives_may_fail(tmp_path):
    with minio_on_drives(4, 200) as minio, Node(minio, tmp_path) as node:
        minio.s3.create_bucket(Bucket="photos")
        for number in range(45):
            minio.s3.put_object(Bucket="photos", Key=str(number), Body=content(4 * MIB + number))
        seen = everything(minio.s3, ["photos"])
        minio.shut_down()
        (ballast := minio.drives[0] / "ballast").write_bytes(bytes(85 * MIB))
        for drive in minio.drives[1:]:
            shutil.copy(ballast, drive)

        refusal = node.run(*node.server)

        assert refusal.returncode and "too little room" in refusal.stderr
        assert "180" in refusal.stderr and "over S3" in refusal.stderr
        for drive in minio.drives:
            (drive / "ballast").write_bytes(bytes(10 * MIB))
        node.start()
        assert "2 of the drives could fail under MinIO, and 1 now" in node.process.log()
        node.wait_for(DONE)
        node.remove_minios_files()
        assert everything(node.s3, ["photos"]) == seen


@pytest.mark.parametrize("command", ["setup", "backup"])
def test_takeover_goes_on_after_the_system_disk_is_lost(tmp_path, command):
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir(), new.mkdir()
    with minio_on_drives(4, 200) as minio, Node(minio, old) as node:
        seen = minio_volumes.fill(minio)
        minio.shut_down()
        node.env = {name: text for name, text in node.env.items() if "_INIT_" not in name}
        assert (
            node.run("setup", "--address", node.address, "--disks", minio.pattern).returncode == 0
        )
        password = (old / "rs3gw-secrets/admin_password").read_text()
        # Without a worker, nothing is copied before the pause.
        node.start("serve", "--init", password=password)
        node.api("POST", "imports/photos/pause/"), node.process.stop()
        node.start("serve", password=password)
        others = [f"imports/{name}/" for name in BUCKETS if name != "photos"]
        wait_until(
            lambda: all(node.api("GET", one)["percent"] == 100 for one in others),
            seconds=90,
            what="other buckets are copied",
        )
        node.process.kill_all(), shutil.rmtree(old)
        node.folder = new
        node.env = {name: text for name, text in node.env.items() if "MINIO" not in name}
        # One drive is lost too.
        subprocess.run(["mount", "-t", "tmpfs", "none", minio.drives[0]], check=True)
        node.callback(subprocess.run, ["umount", "--lazy", minio.drives[0]], check=True)
        left = ",".join(map(str, minio.drives[1:]))

        if command == "setup":
            done = node.run("setup", "--recover", "--address", node.address, "--disks", left)
        else:
            node.env |= {"RS3GW_BIND_ADDR": node.address, "RS3GW_DATA_DIR": str(new / "data")}
            node.env["RS3GW_BODY_DIRS"] = ",".join(f"{one}/.rs3gw" for one in minio.drives[1:])
            secrets = node.run("backup", "secrets", left, "--from-disks", f"--output={new}")
            node.env |= dict(line.split("=") for line in secrets.stdout.splitlines())
            done = node.run("backup", "restore", left, "--from-disks")

        assert done.returncode == 0, done.stderr
        assert "is not finished" in done.stdout and "every change" not in done.stdout
        node.start("serve", "--init", "--worker", password=password)
        assert everything(node.s3) == seen
        node.wait_for("MinIO's objects are here")
        assert everything(node.s3) == seen
        # A person names a disk by the mount point of its drive.
        added = node.run("disks", "add", str(minio.drives[0]))
        assert added.returncode == 0, added.stderr
        assert "works" in node.run("disks", "replace", str(minio.drives[1])).stderr
        assert (minio.drives[0] / ".rs3gw/rs3gw-disk.json").exists()


def test_setup_takes_over_and_the_node_can_grow_afterwards(tmp_path):
    with minio_on_drives(4, 200) as minio, Node(minio, tmp_path) as node:
        seen = minio_volumes.fill(minio)
        minio.shut_down()
        node.env = {name: text for name, text in node.env.items() if "_INIT_" not in name}
        setup = ("setup", "--address", node.address, "--disks")
        visible = node.run(*setup, ",".join(f"{drive}/rs3gw" for drive in minio.drives))
        assert visible.returncode and f"{minio.drives[0]}/.rs3gw" in visible.stderr

        done = node.run(*setup, minio.pattern)

        assert done.returncode == 0 and "listed all" in done.stdout, done.stderr
        node.env = {name: text for name, text in node.env.items() if "MINIO" not in name}
        password = (tmp_path / "rs3gw-secrets/admin_password").read_text()
        node.start("serve", password=password)
        assert everything(node.s3) == seen
        node.wait_for(f"{DONE}, and protected")
        node.remove_minios_files(), node.process.stop()
        assert node.run("setup", "--set", "RS3GW_CLUSTER_ENABLED=true").returncode == 0
        node.start("serve", password=password)
        assert everything(node.s3) == seen
        assert node.run("join-token", "create").returncode == 0
