"""A new node that joins a running cluster."""

import shutil
import sys

import requests

from tests.helpers.nodes.cluster import MANAGE, LightCluster, free_base_port
from tests.helpers.server_process import ServerProcess


class Newcomer:
    """A node that was given a token and a seed, and nothing else of the region."""

    def __init__(self, cluster, name, token):
        port = free_base_port(1)
        self.node_id = name
        self.directory = cluster.directory / name
        self._template = cluster.directory / "template.sqlite3"
        self.lose_disk()
        self.node = {"s3_url": f"http://127.0.0.1:{port}", "region": "us-east-1"}
        self.env = {
            "PATH": "/usr/bin:/bin",
            **LightCluster.SETTINGS,
            "RS3GW_DATA_DIR": str(self.directory),
            "RS3GW_SECRET_KEY": "a key that only this node has, " + name,
            "RS3GW_BIND_ADDR": f"127.0.0.1:{port}",
            "RS3GW_CLUSTER_NODE_ID": name,
            "RS3GW_CLUSTER_PORT": str(port + 1),
            "RS3GW_CLUSTER_ADVERTISE_ADDR": f"127.0.0.1:{port + 1}",
        }
        seed = cluster.nodes[1]["cluster_url"].removeprefix("http://")
        self.introduction = {"RS3GW_JOIN_TOKEN": token, "RS3GW_CLUSTER_SEED_NODES": seed}
        self.processes = {}

    def lose_disk(self):
        """Go on with an empty data directory, but for the tables."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir()
        shutil.copyfile(self._template, self.directory / "rs3gw.sqlite3")

    def start(self, **more):
        """Start web and worker process."""
        for name, words in (("web", ["serve", "--init"]), ("worker", ["worker"])):
            self.processes[name] = ServerProcess(
                [sys.executable, MANAGE, *words],
                env=self.env | more,
                log_file=self.directory / f"{name}.log",
            )

    def stop(self):
        """End both processes, and wait until they are gone."""
        for process in self.processes.values():
            process.stop()

    def is_ready(self):
        return requests.get(self.node["s3_url"] + "/healthz/ready", timeout=5).ok

    def log(self):
        return (self.directory / "web.log").read_text()
