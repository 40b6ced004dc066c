"""Nodes that `rs3gw serve` makes without a cluster secret, and all that such a node encrypts."""

import secrets
from contextlib import contextmanager

from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.machines import SERVE, Machine

SECONDS = 120
BUCKET = "sealed"
ENCRYPTIONS = {
    "by-keyring": {"ServerSideEncryption": "AES256"},
    "by-named-key": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"},
}


class GrowingSites:
    """A lone node in `first`, and the machines that it gets later."""

    def __init__(self, manage):
        self._ports, self._manage, self._secret = {}, manage, secrets.token_hex(32)
        self.machines = []
        self.first = self.add_machine("east-1")

    def add_machine(self, name, first=None):
        machine = Machine(name, self._ports, first=first, manage=self._manage)
        machine.add_settings({"RS3GW_LOCAL_TARGETS": "loopback"})
        self.machines.append(machine)
        return machine

    def start_alone(self):
        self.first.add_settings(_own_settings(self.first))
        self.first.start(SERVE)
        self.first.wait_until_ready()

    def turn_cluster_on(self, **more):
        """Give the first node the settings that the guide names, and restart it."""
        self.first.add_settings(self._cluster_settings(self.first) | more)
        self.first.restart()

    def start_neighbour_by_seeds(self):
        second = self.add_machine("east-2", self.first)
        second.add_settings(self._cluster_settings(second))
        second.add_settings({"RS3GW_CLUSTER_SEED_NODES": f"127.0.0.1:{self.first.port + 1}"})
        second.start(SERVE)
        return second

    def start_by_setup(self, name, words):
        machine = self.add_machine(name, self.first if name.startswith("east") else None)
        address = f"--address 127.0.0.1:{machine.port}"
        machine.start(f"rs3gw setup {words} {address} && exec {SERVE}")
        machine.wait_until_ready()
        return machine

    def _cluster_settings(self, machine):
        return {
            **_own_settings(machine),
            "RS3GW_CLUSTER_ENABLED": "true",
            "RS3GW_CLUSTER_SECRET": self._secret,
            "RS3GW_CLUSTER_PORT": str(machine.port + 1),
            "RS3GW_CLUSTER_ADVERTISE_ADDR": f"127.0.0.1:{machine.port + 1}",
        }


def _own_settings(machine):
    return {
        "RS3GW_BIND_ADDR": f"127.0.0.1:{machine.port}",
        "RS3GW_DATA_DIR": str(machine.folder / "data"),
    }


@contextmanager
def lone_node(manage=MANAGE):
    sites = GrowingSites(manage)
    try:
        sites.start_alone()
        yield sites
    finally:
        for machine in sites.machines:
            machine.remove()


def write_encrypted_objects(machine):
    s3 = machine.s3(machine.printed_key)
    s3.create_bucket(Bucket=BUCKET)
    machine.shell("rs3gw encryption-keys create root payroll")
    for key, encryption in ENCRYPTIONS.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=key.encode(), **encryption)


def wait_for_encrypted_objects(machine, access_key):
    s3 = machine.s3(access_key)

    def are_readable():
        try:
            bodies = [s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() for key in ENCRYPTIONS]
        except ClientError:
            return False
        return bodies == [key.encode() for key in ENCRYPTIONS]

    wait_until(are_readable, SECONDS, f"{machine.name} serves the encrypted objects")
