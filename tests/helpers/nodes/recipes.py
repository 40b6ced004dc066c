"""Runs the recipes of docs/reference/one-address.md as they are printed there, on this machine."""

import re
import socket
import struct
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.proxies import DOMAIN, Proxy
from tests.helpers.programs import program
from tests.helpers.servers import ENDS_WITH_US, free_port

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/one-address.md"
FILES = dict(re.findall(r"```\w+\n[#;] (/etc/\S+)\n(.*?)```", PAGE.read_text(), re.DOTALL))


class SiteProxy(Proxy):
    """HAProxy or nginx before one node of each of two sites."""

    def read(self, name):
        return next(text for path, text in FILES.items() if path.startswith(f"/etc/{self.name}/"))


@contextmanager
def name_server(nodes, folder):
    """Run gdnsd; yield a function that returns the region to which a name leads."""
    site_port, dns_port = free_port(), free_port()
    # DNS has no ports, so each site needs an address of its own.
    sites = {f"127.0.{number}.1": node for number, node in enumerate(nodes, start=1)}
    own = f'listen => "127.0.0.1:{dns_port}", run_dir => {folder}/run, state_dir => {folder}/state'
    config = FILES["/etc/gdnsd/config"].replace("10.0.", "127.0.").replace("9000", str(site_port))
    assert "listen => any" in config
    (folder / "config").write_text(config.replace("listen => any", own))
    (folder / "zones").mkdir()
    (folder / "zones" / DOMAIN).write_text(FILES["/etc/gdnsd/zones/s3.example.com"])
    with ExitStack() as stack:
        for host, node in sites.items():
            stack.enter_context(Balancer([node], host, site_port))
        command = [*ENDS_WITH_US, program("gdnsd"), "-c", folder, "start"]
        process = stack.enter_context(subprocess.Popen(command))
        stack.callback(process.kill)

        def region_of(name):
            assert process.poll() is None, "gdnsd has ended"
            return sites.get(_address_of(name, dns_port), {}).get("region")

        yield region_of


def _address_of(name, port):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!B2H", 0, 1, 1)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.sendto(query, ("127.0.0.1", port))
        try:
            # The only record of the answer ends with the address.
            return socket.inet_ntoa(client.recv(512)[-4:])
        except TimeoutError:
            return None
