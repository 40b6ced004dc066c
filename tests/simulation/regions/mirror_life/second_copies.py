"""Lets further copies of `MirroredSites` run."""

import secrets
from itertools import count

from rs3gw.common import clock
from tests.simulation.regions.mirror_life import readings
from tests.simulation.regions.mirror_life.readings import as_owner
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS

TICKS_MAX = 30


def put(node, key, bucket="logs"):
    assert as_owner(node, "PUT", bucket, key, body=key).status == 200


def keys(node):
    return {item.key for item in readings.read(node).items}


def is_in_sync(node):
    links = node.api("GET", "cluster/sync")["links"]
    return any(one["kind"] == "region" and one["is_in_sync"] for one in links)


def is_alarmed(node):
    return any(one["id"] == "region_runs_twice" for one in node.api("GET", "overview")["findings"])


class Copies:
    def __init__(self, life):
        self.life, self.main, self.standby = life, life.at("main"), life.at("standby")
        self._numbers = count(10)

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            for node in list(self.life.line.sites.values()):
                node.tick()

    def until(self, condition):
        for _ in range(TICKS_MAX):
            if condition():
                return
            self.wait()
        lines = [
            f"{node.host}: {one['headline']}. {one['detail']}"
            for node in self.life.line.sites.values()
            for one in node.api("GET", "overview")["findings"]
        ]
        raise AssertionError("\n".join(lines))

    def switch_off(self, node):
        del self.life.line.sites[node.host]

    def switch_on(self, node):
        self.life.line.sites[node.host] = node

    def machine(self, region, secret, number=None):
        node = self.life.new_node(region, number or next(self._numbers), secret)
        node.settings["RS3GW_CLUSTER_SEED_NODES"] = []
        return node

    def unpack(self, old, backup, number):
        node = self.machine(old.region, old.secret, number)
        node.name, node.token = old.name, old.token
        node.settings |= {n: old.settings[n] for n in ("RS3GW_CLUSTER_NODE_ID", "SECRET_KEY")}
        node.restore(backup)
        return node

    def restore(self, old, backup, *, number=None, is_confirmed=True):
        """Restore a node's backup, at a new address unless `number` is given."""
        node = self.unpack(old, backup, number)
        node.start()
        if is_confirmed:
            node.api("POST", "confirmation", {"force": True})
        return node

    def rebuild(self, region, survivor):
        node = self.machine(region, secrets.token_hex(32))
        node.start()
        node.create_admin()
        node.api("POST", "mirrors/join", {"token": survivor.api("POST", "mirrors/invite")["token"]})
        return node
