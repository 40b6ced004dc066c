"""Two mirrored sites in one process, for tests that look inside their nodes."""

import secrets
from itertools import count

from rs3gw.common import clock
from tests.simulation.regions.mirror_life.readings import OWNERS, as_owner
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Node
from tests.simulation.regions.sites import EU, OTHER, SECRET, US, key_of

EXPIRY = (
    "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>tmp/"
    "</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
)
ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}
LOCKED = {
    "x-amz-object-lock-mode": "COMPLIANCE",
    "x-amz-object-lock-retain-until-date": "2090-01-01T00:00:00Z",
}


class MirroredSites:
    """A site is named by its role, `main` or `standby`. Workers run only in `wait`."""

    def __init__(self, line, directory, cleanup):
        self.line, self._directory, self._cleanup = line, directory, cleanup
        self.nodes, self.main, self._numbers = {US: [], EU: []}, US, count(1)
        for region in OTHER:
            self._start(region, 1, secrets.token_hex(32))
        _fill(self.at("main"))
        token = self.at("main").api("POST", "mirrors/invite")["token"]
        self.at("standby").api("POST", "mirrors/join", {"token": token})

    def at(self, role):
        return self.nodes[self.main if role == "main" else OTHER[self.main]][0]

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            for node in (*self.nodes[US], *self.nodes[EU]):
                node.tick()

    @property
    def is_linked(self):
        return self.line.links_regions

    def cut(self):
        self.line.links_regions = False

    def mend(self):
        self.line.links_regions = True

    def force_over(self):
        node = self.at("standby")
        order = {"region": node.region, "force": True}
        if node.rest("POST", "failover/promote", order).status_code == 202:
            self.main = node.region

    def new_node(self, region, number, secret):
        directory = self._directory / str(next(self._numbers))
        node = Node(region, number, secret, directory, self.nodes[region])
        self._cleanup.callback(node.database.close)
        self.nodes[region].append(node)
        self.line.sites[node.host] = node
        return node

    def _start(self, *identity):
        node = self.new_node(*identity)
        node.start()
        node.create_admin()

    def add_node(self, role):
        first = self.at(role)
        self._start(first.region, first.number + 1, first.secret)
        self.wait(2)


def _fill(node):
    for account in sorted(set(OWNERS.values())):
        node.api("POST", "s3-users/", {"user_id": account})
        key = {"owner": account, "access_key_id": key_of(account), "secret_key": SECRET}
        node.api("POST", "access-keys/", key)
    as_owner(node, "PUT", "docs", headers={"x-amz-bucket-object-lock-enabled": "true"})
    node.api("PUT", "buckets/docs/history", {"days": 1})
    as_owner(node, "PUT", "logs")
    as_owner(node, "PUT", "logs", "", {"lifecycle": ""}, body=EXPIRY)
    for size, headers in ((256, LOCKED), (512, ENCRYPTED)):
        as_owner(node, "PUT", "docs", "a", body="x" * size, headers=headers)
    for key in ("a", "b", "c", "tmp/a"):
        as_owner(node, "PUT", "logs", key, body=key)
