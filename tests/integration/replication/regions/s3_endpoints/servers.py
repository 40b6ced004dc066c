"""S3 servers of others, and a node of ours that is spoken to as one of them."""

import os
import shutil
import signal
import subprocess
import tempfile
from abc import ABC, abstractmethod
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.faults.crash.node import CrashNode
from tests.helpers.programs import program
from tests.helpers.servers import ENDS_WITH_US, free_port, scratch_directory, wait_until

PROGRAMS = Path(__file__).resolve().parents[5] / ".venv-foreign" / "bin"
START_SECONDS = 90
SEAWEED_CONFIG = """{"identities": [{"name": "tests", "actions": ["Admin", "Read", "Write"],
 "credentials": [{"accessKey": "%s", "secretKey": "%s"}]}]}"""


def client_of(url, **config):
    """Return a boto3 client with the tests' keys."""
    return boto3.client(
        "s3",
        endpoint_url=url,
        aws_access_key_id=ACCESS_KEY,
        aws_secret_access_key=SECRET_KEY,
        region_name="us-east-1",
        config=Config(
            s3={"addressing_style": "path"},
            retries={"total_max_attempts": 1},
            request_checksum_calculation="when_required",
            **config,
        ),
    )


class NodeServer:
    """A node of ours; all that is known of it is its URL and its keys."""

    def __init__(self):
        self._node = CrashNode(scratch_directory("rs3gw-foreign-"))
        self._node.migrate()
        self._node.start()
        self.url = f"http://127.0.0.1:{self._node.port}"

    def stop(self):
        self._node.kill()
        self._node.wait_dead()

    def start(self):
        self._node.start()

    def close(self):
        self._node.stop()
        shutil.rmtree(self._node.directory, ignore_errors=True)


class ProgramServer(ABC):
    """A program of others on a directory of its own."""

    def __init__(self):
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.directory = Path(tempfile.mkdtemp(prefix="rs3gw-foreign-"))
        self._process = None
        self.start()

    @property
    def pid(self):
        """Process id; whatever it started is below it."""
        return self._process.pid

    @abstractmethod
    def command(self):
        """Return the command that runs it, as a list."""

    def start(self):
        with (self.directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [*ENDS_WITH_US, *map(str, self.command())],
                env={**os.environ, "WEED_S3_SSE_KEY": "for tests only"},
                stdout=log,
                stderr=subprocess.STDOUT,
            )
        wait_until(self._answers, seconds=START_SECONDS, what=f"{type(self).__name__} answers")

    def _answers(self):
        assert self._process.poll() is None, (self.directory / "log").read_text()[-3000:]
        try:
            client_of(self.url, connect_timeout=1, read_timeout=5).list_buckets()
        except BotoCoreError, ClientError:
            return False
        return True

    def stop(self):
        self._process.send_signal(signal.SIGTERM)
        self._process.wait(timeout=60)

    def close(self):
        if self._process.poll() is None:
            self._process.kill()
            self._process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


class MotoServer(ProgramServer):
    """moto's server keeps everything in memory, so a restart would forget it."""

    def command(self):
        return [PROGRAMS / "moto_server", "-H", "127.0.0.1", "-p", self.port]

    def stop(self):
        self._process.send_signal(signal.SIGSTOP)

    def start(self):
        if self._process is None:
            super().start()
        else:
            self._process.send_signal(signal.SIGCONT)


class SeaweedServer(ProgramServer):
    """SeaweedFS: master, volume server, filer and S3 gateway in one process."""

    # A volume takes up no more than it holds, and making one takes a while.
    volume_mib = 64

    def __init__(self):
        programs = ("master", "volume", "filer")
        self._ports = {f"{name}.port": free_port() for name in programs}
        self._ports |= {f"{name}.port.grpc": free_port() for name in (*programs, "s3")}
        # One port for all servers by default, so a second one would not start.
        self._ports |= {"s3.port.iceberg": 0, "s3.port.lance": 0}
        super().__init__()

    @property
    def filer(self):
        """Address of the filer as SeaweedFS writes it: host:port.port for gRPC."""
        return f"127.0.0.1:{self._ports['filer.port']}.{self._ports['filer.port.grpc']}"

    def command(self):
        config = self.directory / "s3.json"
        config.write_text(SEAWEED_CONFIG % (ACCESS_KEY, SECRET_KEY))
        data = self.directory / "data"
        data.mkdir(exist_ok=True)
        ports = [f"-{name}={port}" for name, port in self._ports.items()]
        return [
            PROGRAMS / "weed",
            f"-logdir={self.directory}",
            "server",
            f"-dir={data}",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            f"-master.volumeSizeLimitMB={self.volume_mib}",
            "-volume.max=2000",
            "-s3",
            "-s3.autoCreateBucket=false",
            f"-s3.port={self.port}",
            f"-s3.config={config}",
            *ports,
        ]


def rclone(server, *words):
    """Run rclone, which shares no code with boto3, against a server; return what it printed."""
    options = {
        "TYPE": "s3",
        "PROVIDER": "Other",
        "ACCESS_KEY_ID": ACCESS_KEY,
        "SECRET_ACCESS_KEY": SECRET_KEY,
        "ENDPOINT": server.url,
        "REGION": "us-east-1",
        "FORCE_PATH_STYLE": "true",
    }
    env = {name: text for name, text in os.environ.items() if not name.startswith("AWS_")}
    env |= {"RCLONE_CONFIG": "/dev/null", "AWS_EC2_METADATA_DISABLED": "true"}
    env |= {f"RCLONE_CONFIG_FAR_{name}": text for name, text in options.items()}
    command = [program("rclone"), *words]
    return subprocess.run(command, env=env, capture_output=True, timeout=120, check=True).stdout


SERVERS = {"node": NodeServer, "moto": MotoServer, "seaweedfs": SeaweedServer}


def start_server():
    """Start the server that this run is about: FOREIGN_SERVER, or a node of ours."""
    return SERVERS[os.environ.get("FOREIGN_SERVER", "node")]()
