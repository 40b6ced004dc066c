"""A connection to a node's cluster port that a test can cut."""

import contextlib
import select
import socket
import socketserver
import threading
from urllib.parse import urlsplit

from tests.helpers.nodes.cluster import wait_until


class Cable(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), None)
        self._target = "127.0.0.1", urlsplit(node["cluster_url"]).port
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.is_cut = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.is_cut = True
        self.shutdown()
        self.server_close()

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError), socket.create_connection(self._target, 30) as target:
            other = {request: target, target: request}
            while not self.is_cut:
                for source in select.select(list(other), [], [], 1)[0]:
                    data = source.recv(65536)
                    if self.is_cut or not data:
                        return
                    other[source].sendall(data)


def wait_until_only_cables_are_used(cluster):
    """A node goes around an entered address that is cut before it has ever answered."""

    def uses_only_cables(node):
        (other,) = {one["region"] for one in cluster.nodes} - {node["region"]}
        known = cluster.api(node, "GET", f"/api/regions/{other}/")["addresses"]
        return {one["state"] for one in known if one["is_learnt"]} == {"behind_endpoint"}

    wait_until(lambda: all(map(uses_only_cables, cluster.nodes)), 120, "only the cables are used")
