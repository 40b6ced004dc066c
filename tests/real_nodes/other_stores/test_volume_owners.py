"""The image starts as root, and gives up root's rights beside MinIO's files and certificates."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from rs3gw.server.devcluster import dev_authority

# The node's user may be unable to read the checkout and Python's own library. So the process is not
# started again, and first imports the modules that would otherwise be imported later.
START = """
import ctypes, glob, json, locale, os, sys
import django.conf
from rs3gw.common.environment import held_certificate
from rs3gw.server import minio_command
from rs3gw.server.tls import Certificate

# Unlike `exec`, a change of the user alone closes /proc/self to the process.
set_option = ctypes.CDLL(None).prctl
os.execv = lambda *_: set_option(4, 1, 0, 0, 0)
if user := int(sys.argv[1]):
    os.setgid(user), os.setuid(user)
minio_command.translate(["server", *sys.argv[2:]])
if cert := os.environ.get("RS3GW_TLS_CERT"):
    Certificate(cert, os.environ["RS3GW_TLS_KEY"])
held = held_certificate.path_of(held_certificate.KEY)
is_inherited = bool(held) and os.get_inheritable(int(held.rpartition("/")[2]))
print(json.dumps({"user": os.geteuid(), "cert": cert, "is_inherited": is_inherited}))
"""


@pytest.fixture
def top():
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


def volume(path, owner, mode, *, minio_user=0):
    (path / ".minio.sys").mkdir(parents=True)
    os.chown(path / ".minio.sys", minio_user, minio_user)
    os.chown(path, owner, owner)
    path.chmod(mode)
    return path


def start(top, *words, user=0, **variables):
    env = {"RS3GW_VOLUME_USER": "10001", "HOME": str(top / "root"), "MINIO_ROOT_USER": "name"}
    line = [sys.executable, "-c", START, str(user), *map(str, words)]
    done = subprocess.run(line, env=env | variables, capture_output=True, text=True, check=False)
    return json.loads(done.stdout) if done.stdout else done.stderr


@pytest.mark.parametrize(
    ("owner", "mode", "minio_user", "user"),
    [(1000, 0o700, 0, 1000), (0, 0o777, 1001, 1001), (0, 0o755, 0, 10001), (0, 0o700, 0, 10001)],
)
def test_node_runs_as_a_user_who_can_read_minios_files(top, owner, mode, minio_user, user):
    data = volume(top / "data", owner, mode, minio_user=minio_user)
    assert start(top, data)["user"] == user
    assert (data / ".rs3gw").stat().st_uid == user
    assert (data / ".minio.sys").stat().st_uid == minio_user


def test_folders_of_a_failed_start_go_to_the_owner_of_the_volumes(top):
    drives = [volume(top / "d1", 0, 0o755), volume(top / "d2", 1000, 0o700)]
    for drive in drives:
        (drive / ".rs3gw").mkdir(), os.chown(drive / ".rs3gw", 10001, 10001)
    assert start(top, *drives)["user"] == 1000
    assert {(drive / ".rs3gw").stat().st_uid for drive in drives} == {1000}


def test_another_user_is_told_who_owns_the_volume(top):
    printed = start(top, volume(top / "data", 1000, 0o700), user=12345)
    assert "user: '1000'" in printed and "chown" not in printed


def test_advice_for_a_closed_volume_of_root_leaves_minios_files(top):
    data = volume(top / "data", 0, 0o700)
    advised = start(top, data, user=12345).splitlines()[0].rpartition(": ")[2]
    subprocess.run(["sh", "-c", advised], check=True)
    assert start(top, data, user=12345)["user"] == 12345
    assert (data / ".minio.sys").stat().st_uid == 0


@pytest.mark.parametrize("way", ["home", "flag", "settings"])
def test_certificate_of_root_is_used_and_stays_private(top, way):
    certs = top / "root" / (".minio/certs" if way == "home" else "certs")
    certs.mkdir(parents=True), certs.chmod(0o700)
    made = dev_authority.make(top / "root")
    cert, key = made.cert.rename(certs / "public.crt"), made.key.rename(certs / "private.key")
    data = volume(top / "data", 0, 0o755)
    flags = ["--certs-dir", certs] if way == "flag" else []
    named = {"RS3GW_TLS_CERT": str(cert), "RS3GW_TLS_KEY": str(key)} if way == "settings" else {}

    started = start(top, data, *flags, **named)

    assert started == {"user": 10001, "cert": str(cert), "is_inherited": True}
    assert key.stat().st_uid == 0 and not [one for one in data.rglob("*") if one.is_file()]
