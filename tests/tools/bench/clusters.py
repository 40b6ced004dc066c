"""Clusters on this machine, of rs3gw, MinIO and Garage, that sync every write to disk."""

import contextlib
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from tests.faults.crash.client import REGION, Client, NoAnswerError, NotSentError
from tests.helpers.nodes.released_code import code_of
from tests.helpers.servers import ENDS_WITH_US, free_port, wait_until
from tests.tools.bench import private_network
from tests.tools.bench.processes import processor_seconds
from tests.tools.bench.requests import BUCKET

ROOT = Path(__file__).resolve().parents[3]
PROGRAMS = ROOT / ".programs-bench"
# In the only format that Garage imports.
KEYS = ("GK" + "0123456789ab" * 2, "0123456789abcdef" * 4)
START_SECONDS, STOP_SECONDS = 90, 20
# A cluster is quiet when its nodes use less than this share of a core each, for longer than rs3gw
# defers a batch.
QUIET_SHARE, QUIET_SECONDS, QUIET_WAIT_SECONDS_MAX = 0.1, 0.5, 60.0


def installed_version(package):
    """Return the version of a package of conda-forge that `make bench` installed, or None."""
    for path in (PROGRAMS / "conda-meta").glob(f"{package}-[0-9]*.json"):
        return json.loads(path.read_text())["version"]
    return None


class Cluster:
    """Nodes with the bucket `BUCKET`, from entering the context until leaving it.

    Attributes:
        ports: The S3 port of each node.
        pids: The first process of each node.
        env: Further variables of all nodes.
    """

    def __init__(self, nodes):
        self.ports = [free_port() for _ in range(nodes)]
        self.env = {}
        self._processes = []
        self._directory = None

    @property
    def pids(self):
        return [process.pid for process in self._processes]

    def __enter__(self):
        self._directory = Path(tempfile.mkdtemp(prefix="rs3gw-bench-"))
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self._start()
            self._wait(lambda: self._request(0, "PUT").status in (200, 409), "a bucket is made")
            self._wait(self._all_nodes_write, "every node accepts a write")
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        for process in self._processes:
            process.terminate()
        for process in self._processes:
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        shutil.rmtree(self._directory, ignore_errors=True)

    def processor_seconds(self):
        """Return the processor time that each node has used so far."""
        return [processor_seconds([pid]) for pid in self.pids]

    def wait_until_quiet(self, seconds_max=QUIET_WAIT_SECONDS_MAX):
        """Wait for the work that follows a load, such as the last copies; return if it ended."""
        deadline = time.monotonic() + seconds_max
        used = processor_seconds(self.pids)
        while time.monotonic() < deadline:
            time.sleep(QUIET_SECONDS)
            before, used = used, processor_seconds(self.pids)
            if used - before < QUIET_SHARE * QUIET_SECONDS * len(self.pids):
                return True
        return False

    def _start(self):
        raise NotImplementedError

    def _launch(self, command, env):
        usual = {name: os.environ[name] for name in ("PATH", "TMPDIR") if name in os.environ}
        with (self._directory / f"{len(self._processes)}.log").open("wb") as log:
            process = subprocess.Popen(
                [*ENDS_WITH_US, *map(str, command)],
                env={**usual, "HOME": str(self._directory), **env, **self.env},
                cwd=self._directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
            )
        self._processes.append(process)

    def _wait(self, condition, expectation):
        def holds():
            assert all(one.poll() is None for one in self._processes), "a node has ended"
            try:
                return condition()
            except NotSentError, NoAnswerError, subprocess.CalledProcessError:
                return False

        try:
            wait_until(holds, seconds=START_SECONDS, what=expectation)
        except AssertionError as error:
            logs = [path.read_text()[-1500:] for path in sorted(self._directory.glob("*.log"))]
            raise AssertionError("\n".join([str(error), *logs])) from None

    def _request(self, node, method, key=""):
        with contextlib.closing(Client(self.ports[node], keys=KEYS)) as client:
            return client.send(method, BUCKET, key)

    def _all_nodes_write(self):
        nodes = range(len(self.ports))
        return all(self._request(node, "PUT", f"ready{node}").status == 200 for node in nodes)


class Rs3gw(Cluster):
    """A region whose nodes run the command of the container image, with default settings.

    Args:
        nodes: How many; a single one runs without cluster mode.
        commit: Whose code they run instead of this checkout's.
        settings: Further RS3GW_* variables.
        survives: So many nodes may fail; 0 sets no protection.
    """

    def __init__(self, nodes, *, commit="", settings=None, survives=0):
        super().__init__(nodes)
        self._commit, self._settings, self._survives = commit, settings or {}, survives

    def _start(self):
        manage = ROOT / "manage.py"
        if self._commit:
            manage = code_of(self._commit, self._directory / "code")
        cluster_ports = [free_port() for _ in self.ports]
        secret = secrets.token_hex(32)
        for number, (port, cluster_port) in enumerate(zip(self.ports, cluster_ports, strict=True)):
            env = {
                "RS3GW_DATA_DIR": str(self._directory / f"node-{number}"),
                "RS3GW_SECRET_KEY": secrets.token_hex(32),
                "RS3GW_BIND_ADDR": f"127.0.0.1:{port}",
                "RS3GW_DRAIN_SECONDS": "0",
                "RS3GW_REGION": REGION,
                "RS3GW_INIT_ACCESS_KEY": KEYS[0],
                "RS3GW_INIT_SECRET_KEY": KEYS[1],
            }
            if len(self.ports) > 1:
                env |= {
                    "RS3GW_CLUSTER_ENABLED": "true",
                    "RS3GW_CLUSTER_NODE_ID": f"node-{number}",
                    "RS3GW_CLUSTER_PORT": str(cluster_port),
                    "RS3GW_CLUSTER_ADVERTISE_ADDR": f"127.0.0.1:{cluster_port}",
                    "RS3GW_CLUSTER_SEED_NODES": ",".join(f"127.0.0.1:{p}" for p in cluster_ports),
                    "RS3GW_CLUSTER_SECRET": secret,
                    "RS3GW_REPLICATION_MODE": "quorum",
                }
            command = [sys.executable, manage, "serve", "--init", "--worker"]
            self._launch(command, env | self._settings)
        if self._survives:
            goal = f"--disks {self._survives} --nodes {self._survives} --yes --wait"
            protect = [sys.executable, manage, "protection", "set", *goal.split()]
            run = partial(subprocess.run, protect, env=env, check=True, capture_output=True)
            self._wait(self._all_nodes_are_ready, "all nodes have joined")
            self._wait(run, "the protection is set")

    def _all_nodes_are_ready(self):
        return all(self._request(node, "HEAD").status < 500 for node in range(len(self.ports)))


class Minio(Cluster):
    """MinIO with one drive on each node, and its default erasure code; needs `private_network`."""

    def _start(self):
        drives = [
            f"http://{private_network.ADDRESS}:{port}{self._directory}/node-{number}"
            for number, port in enumerate(self.ports)
        ]
        env = {
            "MINIO_ROOT_USER": KEYS[0],
            "MINIO_ROOT_PASSWORD": KEYS[1],
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            # Otherwise it refuses folders on the disk of the operating system.
            "MINIO_ROOTDRIVE_THRESHOLD_SIZE": "1MiB",
        }
        for port in self.ports:
            self._launch([PROGRAMS / "bin/minio", "server", "--address", f":{port}", *drives], env)


class Garage(Cluster):
    """Garage with three copies, and with fsync for metadata and data."""

    def _start(self):
        secret = secrets.token_hex(32)
        nodes = range(len(self.ports))
        for node in nodes:
            self._config(node).write_text(self._config_text(node, secret))
            self._launch([PROGRAMS / "bin/garage", "-c", self._config(node), "server"], {})
        self._wait(lambda: all(self._garage(node, "status") for node in nodes), "Garage starts")
        addresses = [self._garage(node, "node", "id", "--quiet") for node in nodes]
        for node, address in enumerate(addresses):
            for other in addresses[:node]:
                self._garage(node, "node", "connect", other)
            name = address.partition("@")[0]
            self._garage(0, "layout", "assign", f"--zone=zone{node}", "--capacity=100G", name)
        self._garage(0, "layout", "apply", "--version=1")
        self._wait(lambda: self._garage(0, "key", "import", "--yes", *KEYS), "a key is imported")
        self._garage(0, "key", "allow", "--create-bucket", KEYS[0])

    def _config(self, node):
        return self._directory / f"node-{node}.toml"

    def _config_text(self, node, secret):
        rpc_address = f"127.0.0.1:{free_port()}"
        return f"""
            metadata_dir = "{self._directory}/node-{node}/metadata"
            data_dir = "{self._directory}/node-{node}/data"
            metadata_fsync = true
            data_fsync = true
            replication_factor = {min(3, len(self.ports))}
            rpc_bind_addr = "{rpc_address}"
            rpc_public_addr = "{rpc_address}"
            rpc_secret = "{secret}"
            [s3_api]
            s3_region = "{REGION}"
            api_bind_addr = "127.0.0.1:{self.ports[node]}"
        """

    def _launch(self, command, env):
        # By default it logs every request, which the others do not.
        super()._launch(command, env | {"RUST_LOG": "warn"})

    def _garage(self, node, *words):
        command = [PROGRAMS / "bin/garage", "-c", self._config(node), *words]
        done = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60)
        return done.stdout.strip()
