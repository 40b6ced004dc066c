"""Nodes that have only the specification's variables and a secret share one login and one key."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import requests

from tests.helpers.server_process import ServerProcess, without_settings
from tests.helpers.servers import free_port, wait_until

SERVE = [sys.executable, str(Path(__file__).parents[3] / "manage.py"), "serve"]
PASSWORD = re.compile(r"^user admin password (\S+)$", re.MULTILINE)
KEY = re.compile(r"^access key (\S+) secret", re.MULTILINE)


class Region:
    def __init__(self, folder):
        self.folder, self.nodes, self.starts = folder, {}, []
        self.addresses = sorted(f"127.0.0.1:{free_port()}" for _ in range(3))
        self.s3_addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]

    def variables(self, number):
        own = self.addresses[number]
        return without_settings() | {
            "RS3GW_CLUSTER_ENABLED": "true",
            "RS3GW_CLUSTER_NODE_ID": f"node-{number}",
            "RS3GW_CLUSTER_ADVERTISE_ADDR": own,
            "RS3GW_CLUSTER_SEED_NODES": ",".join(set(self.addresses) - {own}),
            "RS3GW_REPLICATION_MODE": "quorum",
            "RS3GW_REPLICATION_FACTOR": "3",
            # These are needed only because the nodes share a machine.
            "RS3GW_DATA_DIR": str(self.folder / str(number)),
            "RS3GW_BIND_ADDR": self.s3_addresses[number],
            "RS3GW_CLUSTER_BIND_ADDR": own,
            "RS3GW_WEB_PROCESSES": "1",
        }

    def start(self, number, secret, *, until):
        log_file = self.folder / f"start-{len(self.starts)}.log"
        node = ServerProcess(SERVE, env=self.variables(number) | secret, log_file=log_file)
        self.nodes[number] = node
        self.starts.append(node)
        self.wait_for_line(number, until)

    def wait_for_line(self, number, text):
        wait_until(lambda: text in self.nodes[number].log(), seconds=90, what=text)

    def printed(self, pattern):
        return [found for node in self.starts for found in pattern.findall(node.log())]

    def wait_for_login(self, password):
        def keys_at(address):
            answer = requests.get(
                f"http://{address}/api/access-keys/", auth=("admin", password), timeout=30
            )
            return answer.json()["count"] if answer.ok else None

        # Wrong passwords are counted, so the first try must succeed.
        assert None not in map(keys_at, self.s3_addresses)
        wait_until(lambda: set(map(keys_at, self.s3_addresses)) == {1}, seconds=60, what="one key")


@pytest.fixture
def region(tmp_path):
    region = Region(tmp_path)
    yield region
    for node in region.starts:
        node.kill_all()


def secret_from_refusal(region):
    refusal = subprocess.run(SERVE, env=region.variables(0), capture_output=True, text=True)
    assert refusal.returncode and "Traceback" not in refusal.stderr
    assert "all nodes of the region need the same value" in refusal.stderr
    setting = subprocess.check_output(["sh", "-c", refusal.stderr.splitlines()[-1]], text=True)
    return dict([setting.strip().split("=")])


def test_region_has_one_login_and_key_also_after_its_first_node_is_replaced(region):
    secret = secret_from_refusal(region)
    region.start(2, secret, until="This node waits for")
    region.start(0, secret, until=f"This node waits for {region.addresses[1]}.")
    region.start(1, secret, until="is in the output of node-0")
    region.wait_for_line(2, "is in the output of node-0")
    region.wait_for_line(0, "\naccess key ")
    for number in (1, 2):
        region.wait_for_line(number, "deliveries arrived")
    [password] = region.printed(PASSWORD)
    region.wait_for_login(password)

    for node in region.nodes.values():
        node.kill_all()
    shutil.rmtree(region.folder / "0")
    region.start(0, secret, until="This node waits for")
    for number in (1, 2):
        region.start(number, secret, until="serving on")
    region.wait_for_line(0, "The logins of the region us-east-1 work on this node too.")
    region.nodes[0].wait_for_answer(f"http://{region.s3_addresses[0]}/healthz/ready")

    region.wait_for_login(password)
    assert (len(region.printed(PASSWORD)), len(region.printed(KEY))) == (1, 1)
