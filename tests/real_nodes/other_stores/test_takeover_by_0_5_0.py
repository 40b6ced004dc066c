"""Release 0.5.0 takes MinIO's drives over wrongly, and the upgrade repairs both sites."""

import os
import re
import shutil
from functools import partial

import pytest
from botocore.exceptions import ClientError

from tests.helpers.minio_volumes import LATER, MIB, content, everything
from tests.helpers.nodes.cluster import MANAGE
from tests.helpers.nodes.released_code import FORMAT_7, FORMAT_8, code_of
from tests.helpers.servers import wait_until
from tests.real_nodes.other_stores.takeover_nodes import DONE, Node, minio_on_drives

BUCKETS = ("locked", "plain")
SIZES = (5000, 5001, 5002, 5003, 100_000, 100_001, MIB + 1, MIB + 2)
NODE_USER = 10001
# The checkout may be in a folder that is closed to the node's user. With this wrapper, a command
# that becomes that user can still read all files, but can change only that user's files.
READS_ALL_FILES = (
    *("setpriv", "--securebits", "+no_setuid_fixup"),
    *("--bounding-set", "-all,+dac_read_search,+setuid,+setgid"),
)


def fill(minio):
    """Change the metadata of objects by a copy, and leave one on two of the four drives."""
    s3, lock = minio.s3, {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": LATER}
    for bucket in BUCKETS:
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
        for size in SIZES:
            named = {"Bucket": bucket, "Key": str(size)}
            version = s3.put_object(**named, Body=content(size)).get("VersionId")
            source = named | ({"VersionId": version} if version else {})
            more = lock if version else {}
            s3.copy_object(**named, CopySource=source, MetadataDirective="REPLACE", **more)
    s3.put_object(Bucket="locked", Key="5001", Body=b"newer", **lock)
    for key in ("deleted", "unhealed"):
        s3.put_object(Bucket="plain", Key=key, Body=content(300))
    seen = everything(s3, BUCKETS)
    minio.shut_down()
    for drive in minio.drives[:2]:
        shutil.rmtree(drive / "plain/unhealed")
    return seen


def set_up(node, *words, **variables):
    """Make a node in its folder; return the password of its admin."""
    node.env = {name: text for name, text in node.env.items() if "_INIT_" not in name}
    done = node.run("setup", *words, "--address", node.address, **variables)
    assert done.returncode == 0, done.stderr
    return (node.folder / "rs3gw-secrets/admin_password").read_text()


def wait_for_objects(node, wanted):
    def has_them():
        try:
            return everything(node.s3, BUCKETS) == wanted
        except ClientError:
            return False

    wait_until(has_them, seconds=180, what=f"{node.url} has the objects")


@pytest.mark.parametrize("has_run_0_6_0", [False, True], ids=["in one step", "by way of 0.6.0"])
def test_upgrade_repairs_the_main_site_and_then_its_standby(tmp_path, has_run_0_6_0):
    old_code = code_of(FORMAT_7, tmp_path / "0.5.0")
    (tmp_path / "east").mkdir(), (tmp_path / "west").mkdir()
    with (
        minio_on_drives(4, 300) as minio,
        Node(minio, tmp_path / "east") as east,
        Node(minio, tmp_path / "west") as west,
    ):
        seen = fill(minio)
        east.manage = west.manage = old_code
        # Without this drive, only one has the unhealed object, which the release takes for deleted.
        system = minio.drives[3] / ".minio.sys"
        system.rename(away := system.with_name(".away"))
        password = set_up(east, "--disks", minio.pattern)
        east.start("serve", password=password)
        east.wait_for(DONE), east.process.stop()
        away.rename(system)
        assert east.run("setup", "--set", "RS3GW_CLUSTER_ENABLED=true").returncode == 0
        east.start("serve", password=password)
        east.s3.delete_object(Bucket="plain", Key="deleted")
        token = re.search(r"rs3gw-pair-\S+", east.run("mirror", "invite").stdout)[0]
        west.env = {name: text for name, text in west.env.items() if "MINIO" not in name}
        west_password = set_up(west, token, "--region", "eu-west-1")
        west.start("serve", password=west_password)
        wrong = everything(east.s3, BUCKETS)
        wait_for_objects(west, wrong)
        assert wrong["locked"] != seen["locked"] and "unhealed" not in str(wrong)
        seen["plain"]["Versions"] = [v for v in seen["plain"]["Versions"] if v["Key"] != "deleted"]

        east.process.stop()
        if has_run_0_6_0:
            # The standby refuses the locked version's repair, which is then still to be sent.
            east.manage = code_of(FORMAT_8, tmp_path / "0.6.0")
            east.start("serve", password=password)
            east.wait_for("The check stays open until eu-west-1"), east.process.stop()
        east.manage = MANAGE
        east.start("serve", password=password)
        wait_for_objects(east, seen)
        west.process.stop()
        west.manage = MANAGE
        west.start("serve", password=west_password)
        wait_for_objects(west, seen)
        east.wait_for(DONE)

        removal = east.run("takeover", "remove-files", "--yes")
        assert removal.returncode == 0, removal.stderr
        assert not any(
            drive / name in drive.iterdir() for drive in minio.drives for name in BUCKETS
        )
        assert everything(east.s3, BUCKETS) == seen
        wait_until(
            lambda: not east.api("GET", "failures")["failures"], seconds=60, what="no failure"
        )


def test_root_removes_the_files_that_the_nodes_user_may_not(tmp_path):
    with minio_on_drives(1, 300) as minio, Node(minio, tmp_path) as node:
        minio.s3.create_bucket(Bucket="photos")
        minio.s3.put_object(Bucket="photos", Key="a/b", Body=content(MIB))
        minio.shut_down()
        [drive] = minio.drives
        node.start()
        node.wait_for(DONE), node.process.stop()
        for path in (drive / ".rs3gw", *(drive / ".rs3gw").rglob("*")):
            os.lchown(path, NODE_USER, NODE_USER)
        minio.directory.chmod(0o755)
        command = ("takeover", "remove-files")
        run = partial(node.run, wrapper=READS_ALL_FILES, RS3GW_DATA_DIR=minio.pattern)

        asked = run(*command)
        assert "This stays" in asked.stdout and "Add --yes" in asked.stderr
        assert (drive / "photos/a/b/xl.meta").exists()
        done = run(*command, "--yes")

        assert done.returncode == 0 and ".minio.sys" in done.stdout, done.stderr
        assert {path.name for path in drive.iterdir()} == {".minio.sys", ".rs3gw"}
        assert {path.lstat().st_uid for path in (drive / ".rs3gw").rglob("*")} == {NODE_USER}
