"""Three nodes as the manual sets them up, behind a proxy that gives each request to the next."""

import contextlib
import re
import secrets
from collections import Counter

import requests

from tests.clients.node import DOMAIN, FIRST_KEY, Node
from tests.helpers.nodes.proxies import Proxy
from tests.helpers.servers import free_port, wait_until

NODES = 3
JOIN_SECONDS = 90


class RoundRobin(Proxy):
    """The HAProxy file of docs/guide/proxy.md with a third node; the nodes take strict turns."""

    def read(self, name):
        text, count = re.subn(r"(?m)^( +balance) .*", r"\1 roundrobin", super().read(name))
        assert count == 1
        return f"{text}    server node-3 10.0.0.3:9000\n"


class Region:
    """A context manager that clients use like a `Node`.

    Its nodes have only the settings of nodes.md and proxy.md, besides addresses
    and secrets. Add none: what users get by default is what this tests.
    """

    transport = "three nodes"

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self._start(stack)
            self._running = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._running.close()

    def _start(self, stack):
        ports = [free_port() for _ in range(NODES)]
        proxy = RoundRobin("haproxy", [{"s3_url": f"http://127.0.0.1:{port}"} for port in ports])
        self.url, self.ca_file = f"https://localhost:{proxy.https}", proxy.ca
        self._nodes = []
        for port in ports:
            settings = self._settings(proxy) | self._introduction()
            node = Node("HTTP", settings=settings, port=port, has_worker=True)
            self._nodes.append(stack.enter_context(node))
            wait_until(node.is_ready, seconds=JOIN_SECONDS, what="the node has joined")
        stack.enter_context(proxy)
        wait_until(self._takes_turns, seconds=30, what="the proxy asks each node in turn")

    def _settings(self, proxy):
        cluster_port = free_port()
        return {
            "RS3GW_REGION": "us-east-1",
            "RS3GW_CLUSTER_ENABLED": "true",
            "RS3GW_CLUSTER_NODE_ID": f"node-{len(self._nodes) + 1}",
            "RS3GW_CLUSTER_ADVERTISE_ADDR": f"127.0.0.1:{cluster_port}",
            "RS3GW_CLUSTER_PORT": str(cluster_port),
            "RS3GW_PUBLIC_URL": proxy.url,
            "RS3GW_S3_DOMAIN": DOMAIN,
            "RS3GW_TRUSTED_PROXIES": "127.0.0.1",
        }

    def _introduction(self):
        """Return the settings with which the next node founds the region, or joins it."""
        if not self._nodes:
            return FIRST_KEY | {"RS3GW_CLUSTER_SECRET": secrets.token_hex(32)}
        first = self._nodes[0]
        printed = first.command("join_token", "create", "--approved")
        return {
            "RS3GW_JOIN_TOKEN": re.search(r"rs3gw-join\.\S+", printed)[0],
            "RS3GW_CLUSTER_SEED_NODES": first.settings["RS3GW_CLUSTER_ADVERTISE_ADDR"],
        }

    def _takes_turns(self):
        """Return whether requests on a single connection reach all nodes; errors name theirs."""
        with requests.Session() as session:
            url = f"{self.url}/no-such-bucket"
            errors = [session.get(url, verify=self.ca_file, timeout=30).text for _ in self._nodes]
        return len(set(re.findall(r"<HostId>(.*?)<", "".join(errors)))) == NODES

    def server_errors(self):
        """Count the answers 5xx of all nodes by status."""
        return sum((node.server_errors() for node in self._nodes), Counter())

    def log(self):
        """Return what the nodes have written."""
        return "\n".join(node.log() for node in self._nodes)
