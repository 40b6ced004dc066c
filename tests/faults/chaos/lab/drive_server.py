"""`rs3gw server /data{1...4}`, or MinIO with the same words, on drives with ext4."""

import sys
from contextlib import ExitStack
from pathlib import Path

from tests.faults.chaos.lab.disk import Disk
from tests.helpers.nodes.cluster import MANAGE, DevCluster, wait_until
from tests.helpers.nodes.demo import user_environment
from tests.helpers.server_process import ServerProcess
from tests.helpers.servers import free_port

KEY = "rootuser", "the-password-of-root"
START_SECONDS = 120


class DriveServer(ExitStack):
    def __init__(self, folder, size_mib, program=(sys.executable, MANAGE)):
        super().__init__()
        self.folder, self.program, self._process = Path(folder), program, None
        self.address = f"127.0.0.1:{free_port()}"
        self.drives = [
            Disk(self.folder / f"{n}.img", self.folder / f"data{n}", size_mib) for n in (1, 2, 3, 4)
        ]
        self.pattern = f"{self.folder}/data{{1...4}}"
        self.env = user_environment() | {"HOME": str(self.folder)}
        self.env |= dict(zip(("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), KEY, strict=True))
        for drive in self.drives:
            self.callback(drive.destroy)
            drive.create()
        self.callback(self.kill)

    def start(self, *words, seconds=START_SECONDS):
        words = words or ("server", "--address", self.address, self.pattern)
        command, log_file = [*map(str, self.program), *words], self.folder / "log"
        self._process = ServerProcess(command, env=self.env, log_file=log_file, cwd=self.folder)
        self.wait_until_ready(seconds)

    def wait_until_ready(self, seconds=START_SECONDS):
        def is_ready():
            assert self._process.poll() is None, self.log
            return self._process.answers(f"http://{self.address}/minio/health/ready")

        wait_until(is_ready, seconds, "the server is ready")

    def kill(self):
        if self._process:
            self._process.kill_all()

    @property
    def pid(self):
        return self._process.pid

    @property
    def log(self):
        return (self.folder / "log").read_text()

    def s3(self, **config):
        node = {"s3_url": f"http://{self.address}", "region": "us-east-1"}
        return DevCluster.client_with(node, *KEY, **config)
