"""A development cluster as a test drives it: start, look, break, mend, stop."""

import contextlib
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import boto3
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from rs3gw.server.devcluster import control, state
from rs3gw.server.devcluster.node_requests import call
from tests.helpers.server_process import is_running, without_settings
from tests.helpers.servers import patience, scratch_directory, write_empty_database

ROOT = Path(__file__).resolve().parents[3]
MANAGE = ROOT / "manage.py"
PORTS_PER_NODE = 10
# Below the ports that the kernel hands out to clients.
BASE_PORT_MIN = 20_000
BASE_PORT_MAX = 30_000
COMMAND_SECONDS = 700
UNAVAILABLE = 503
# The default: how long a stopping node goes on serving, so that a balancer notices.
WITH_BALANCER = {"RS3GW_DRAIN_SECONDS": "3"}
# For a person who wants to read the nodes' logs afterwards.
KEEP = bool(os.environ.get("KEEP_NODES"))


def wait_until(predicate, deadline_seconds, what):
    """Wait until `predicate()` is true and return its value; fail when it takes too long.

    An answer that does not come, or asks to try again, counts as false: while nodes are down,
    requests fail. The seconds are those of a quiet machine: a busy one has more.
    """
    started = time.monotonic()
    while True:
        try:
            last = predicate()
        except requests.RequestException as error:
            last = error
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != UNAVAILABLE:
                raise
            last = error
        else:
            if last:
                return last
        waited_seconds = time.monotonic() - started
        if waited_seconds > deadline_seconds * patience():
            raise AssertionError(f"{what}: not within {waited_seconds:.0f} s; last answer {last!r}")
        # Asking often would take the processor from what the test waits for.
        time.sleep(min(0.5, 0.1 + waited_seconds / 20))


def _is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def _reserve(port):
    """Keep other test runs from a node's ports, also while the node is down."""
    with socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0rs3gw-tests-{port}")
        except OSError:
            return False
        claim.detach()  # The name stays taken until this process ends.
    return True


def free_base_port(nodes):
    """Return a port from which the ports of so many nodes are free."""
    rng = random.SystemRandom()
    for _ in range(200):
        base = rng.randrange(BASE_PORT_MIN, BASE_PORT_MAX, PORTS_PER_NODE)
        wanted = [base + PORTS_PER_NODE * i + j for i in range(nodes) for j in range(3)]
        if all(map(_is_free, wanted)) and all(map(_reserve, wanted[::3])):
            return base
    raise AssertionError("no free ports")


class DevCluster:
    """`manage.py devcluster` in a directory of its own; a context manager that always cleans up."""

    def __init__(
        self,
        *,
        topology="us-east-1:3,eu-west-1:1",
        mode="quorum",
        database="sqlite",
        words=(),
        settings=None,
        manage=MANAGE,
    ):
        self.settings = settings or {}
        # Of the release that nodes are started with from now on.
        self.manage_file = manage
        self.directory = scratch_directory("rs3gw-probe-")
        self.options = ["--topology", topology, "--mode", mode, "--database", database]
        self.options += words
        self.node_count = sum(int(part.rpartition(":")[2]) for part in topology.split(","))
        self._report = None
        self._known = {}

    def __enter__(self):
        base = str(free_base_port(self.node_count))
        try:
            if self.manage_file == MANAGE:
                write_empty_database(self.directory / "template.sqlite3")
            self.command("up", *self.options, "--base-port", base, "--detach")
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, *_):
        with contextlib.suppress(state.NoClusterError):
            self.kill()
        if not KEEP:
            shutil.rmtree(self.directory, ignore_errors=True)

    def command(self, action, *words):
        """Run a devcluster action and return what it printed."""
        env = without_settings()
        # As in production.
        env |= {"RS3GW_LOG_FORMAT": "json"} | self.settings
        # A file, not a pipe: the nodes inherit nothing that would keep this call waiting.
        with tempfile.TemporaryFile("w+") as output:
            done = subprocess.run(
                [
                    sys.executable,
                    str(self.manage_file),
                    "devcluster",
                    action,
                    "--dir",
                    self.directory,
                    *words,
                ],
                env=env,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                timeout=COMMAND_SECONDS,
                check=False,
            )
            output.seek(0)
            text = output.read()
        self._report = None
        assert done.returncode == 0, f"devcluster {action} failed:\n{text}"
        return text

    def status(self):
        """Return what `devcluster status --json` reports now, without a process for it."""
        return control.report(state.load(self.directory))

    @property
    def report(self):
        """The report of the last command on; addresses and credentials do not change."""
        if self._report is None:
            self._report = self.status()
        return self._report

    @property
    def verify(self):
        """File of the authority to trust, None without TLS."""
        return self.report["ca_file"] or None

    @property
    def nodes(self):
        """All nodes in the order they were planned."""
        return self.report["nodes"]

    def node(self, node_id):
        """Return the report of one node."""
        return next(node for node in self.nodes if node["node_id"] == node_id)

    def in_region(self, region):
        """Return the nodes of a region."""
        return [node for node in self.nodes if node["region"] == region]

    def kill(self, node_id=None):
        """Kill every process of a node, or of all nodes."""
        nodes = state.load(self.directory)["nodes"]
        chosen = [node for node in nodes if node_id in (None, node["node_id"])]
        assert chosen, f"there is no node {node_id}"
        pids = [pid for node in chosen for pid in self.status_of(node["node_id"])["pids"].values()]
        for node in chosen:
            control.send_signal(node, signal.SIGKILL)
        for pid in filter(is_running, pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(map(is_running, pids)), 20, "the processes end")
        self._report = None

    def restart(self, node_id):
        """Start a node again and wait until it is a member."""
        self.command("restart", "--node", node_id)

    def start_stopped_nodes(self):
        """Start the nodes that do not run, or that lack a process."""
        if any(node["state"] == "stopped" for node in self.status()["nodes"]):
            self.command("up", "--detach")
        for node in self.status()["nodes"]:
            if node["state"] != "running":
                self.restart(node["node_id"])

    def set_variables(self, node_id, **variables):
        """Change the environment of a node's next starts."""
        stored = state.load(self.directory)
        next(one for one in stored["nodes"] if one["node_id"] == node_id)["env"] |= variables
        state.save(self.directory, stored)

    def start_alone(self, node_id):
        """Start a node that will not be a member; returns before it is ready."""
        self.command("restart", "--node", node_id, "--no-wait")

    def manage(self, node_id, *words):
        """Run a management command as a node and return what it printed."""
        env = without_settings()
        done = subprocess.run(
            [sys.executable, str(self.manage_file), *words],
            env=env | self.node(node_id)["env"],
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def kill_process(self, node_id, name):
        """Kill one process of a node ("web", "worker", "broker") and return its id."""
        pid = self.status_of(node_id)["pids"][name]
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid), 10, f"{name} of {node_id} ends")
        return pid

    def status_of(self, node_id):
        """Return the report of one node as of now."""
        self._report = None
        return self.node(node_id)

    def s3(self, node, **config):
        """Return a boto3 client of a node's S3 port, with the demo's key."""
        keys = self.report["access_key"], self.report["secret_key"]
        return self.client_with(node, *keys, verify=self.verify, **config)

    @staticmethod
    def client_with(node, access_key, secret_key, *, service="s3", verify=None, **config):
        """Return a boto3 client with some other key; it does not try twice."""
        return boto3.client(
            service,
            endpoint_url=node["s3_url"],
            aws_access_key_id=access_key,
            aws_secret_access_key=secret_key,
            region_name=node["region"],
            verify=verify,
            config=Config(
                retries={"total_max_attempts": 1},
                s3={"addressing_style": "path"},
                connect_timeout=5,
                **{"read_timeout": 90, "max_pool_connections": 16, **config},
            ),
        )

    def request(self, node, method, path, body=None):
        """Send a request as the admin, with a token."""
        if node["node_id"] not in self._known:
            # `devcluster` has logged in already, and kept its tokens.
            started = {found["node_id"]: found for found in state.load(self.directory)["nodes"]}
            self._known[node["node_id"]] = started.get(node["node_id"], {}) | node
        return call(self.report, self._known[node["node_id"]], method, path, body)

    def api(self, node, method, path, body=None):
        """Call the REST API of a node as the admin, and return the JSON of its answer."""
        answer = self.request(node, method, path, body)
        return answer.json() if answer.content else None

    def steer_lanes(self, node, action):
        """Pause or resume all that a node copies."""
        for lane in self.api(node, "GET", "/api/lanes/")["results"]:
            self.api(node, "POST", f"/api/lanes/{lane['id']}/{action}/")

    def members_seen(self, node):
        """Return {node id: (state, liveness)} as a node sees its region."""
        found = self.api(node, "GET", "/api/cluster/nodes")["nodes"]
        return {entry["node_id"]: (entry["state"], entry["liveness"]) for entry in found}

    def wait_healthy(self, region="us-east-1", deadline_seconds=60):
        """Wait until every node of a region sees all of them active and alive."""
        nodes = self.in_region(region)
        wanted = {node["node_id"]: ("active", "alive") for node in nodes}
        for node in nodes:
            wait_until(
                lambda node=node: self.members_seen(node) == wanted,
                deadline_seconds,
                f"{node['node_id']} sees its region healthy",
            )

    def waiting_events(self, node):
        """Return how many events wait on a node, for any destination."""
        return self.api(node, "GET", "/api/cluster/replication")["stats"]["events_pending"]


class LightCluster(DevCluster):
    """Nodes that start and stop quickly: loading the code is most of what a test costs.

    Each has one web process, shares its loaded code with its worker, and waits for no balancer.
    """

    SETTINGS = {"RS3GW_WEB_PROCESSES": "1", "RS3GW_DRAIN_SECONDS": "0"}

    def __init__(self, *, words=(), settings=None, separate_workers=False, manage=MANAGE, **plan):
        if manage == MANAGE and not separate_workers:
            words = [*words, "--child-workers"]
        settings = self.SETTINGS | (settings or {})
        super().__init__(words=words, settings=settings, manage=manage, **plan)
