"""A real MinIO on drives that are a tmpfs each, which needs root, and a node in its place."""

import json
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import requests

from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.nodes.cluster import MANAGE, DevCluster, free_base_port
from tests.helpers.nodes.demo import user_environment
from tests.helpers.server_process import ServerProcess
from tests.helpers.servers import wait_until

DONE = "All of MinIO's objects are here"
PASSWORD = "password-of-the-admin"


@contextmanager
def minio_on_drives(count, size_mib, **release):
    minio = MinioServer(count, **release)
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, minio.directory, ignore_errors=True)
        for drive in minio.drives:
            drive.mkdir()
            options = f"size={size_mib}m,mode=755"
            subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", drive], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", drive], check=True)
        yield stack.enter_context(minio)


@contextmanager
def hanging(drive):
    """Let every call to a drive hang, by covering it with a FUSE mount that nobody serves."""
    with Path("/dev/fuse").open("r+b", buffering=0) as device:
        options = f"fd={device.fileno()},rootmode=40000,user_id=0,group_id=0"
        mount = ["mount", "--internal-only", "-t", "fuse", "-o", options, "none", drive]
        subprocess.run(mount, pass_fds=[device.fileno()], check=True, timeout=30)
        try:
            yield
        finally:
            device.close()
            subprocess.run(["umount", "--lazy", "--no-canonicalize", drive], check=True)


class Node(ExitStack):
    """rs3gw with MinIO's variables."""

    def __init__(self, minio, folder):
        super().__init__()
        self.minio, self.folder, self.address = minio, folder, f"127.0.0.1:{free_base_port(1)}"
        self.url, self.manage = f"http://{self.address}", MANAGE
        self.server = ("server", "--address", self.address, minio.pattern)
        self.env = user_environment() | minio.variables | {"HOME": str(folder)}
        self.env |= {"RS3GW_INIT_ADMIN_USER": "admin", "RS3GW_INIT_ADMIN_PASSWORD": PASSWORD}
        self.env |= {"RS3GW_DRAIN_SECONDS": "0"}
        place = {"s3_url": self.url, "region": "us-east-1"}
        self.s3 = DevCluster.client_with(place, ROOT_USER, SECRET_KEY)

    def run(self, *words, wrapper=(), **variables):
        line, env = [*wrapper, sys.executable, self.manage, *words], self.env | variables
        return subprocess.run(
            line, env=env, cwd=self.folder, capture_output=True, text=True, timeout=240, check=False
        )

    def start(self, *words, password=PASSWORD):
        line = [sys.executable, self.manage, *(words or self.server)]
        self.process = ServerProcess(
            line, env=self.env, log_file=self.folder / "log", cwd=self.folder
        )
        self.callback(self.process.kill_all)
        self.process.wait_for_answer(f"{self.url}/minio/health/ready")
        login = self._login = {"username": "admin", "password": password}
        self._token = requests.post(f"{self.url}/api/token/", login, timeout=60).json()["token"]

    def api(self, method, path):
        headers = {"Authorization": f"Token {self._token}"}
        answer = requests.request(method, f"{self.url}/api/{path}", headers=headers, timeout=60)
        assert answer.ok, answer.text
        return answer.json()

    def wait_for(self, text):
        def is_said():
            return text in json.dumps(self.api("GET", "overview"))

        wait_until(is_said, seconds=180, what=f"the overview says: {text}")

    def remove_minios_files(self):
        """Confirm the removal in the admin, and wait for its end."""
        with requests.Session() as browser:
            page = f"{self.url}/admin/login/?next=/admin/move-from-minio/remove-files/"
            form = browser.post(page, self._login | _csrf_token(browser.get(page)))
            assert "What stays" in form.text
            assert browser.post(form.url, _csrf_token(form)).ok
        wait_until(
            lambda: self.api("GET", "takeover/")["stage"] == "removed",
            seconds=180,
            what="MinIO's files are removed",
        )
        assert not any((drive / "photos").exists() for drive in self.minio.drives)


def _csrf_token(page):
    return {"csrfmiddlewaretoken": re.search('csrfmiddlewaretoken" value="([^"]+)', page.text)[1]}
