"""Finds this machine's address and free ports, without connecting to anybody."""

import fcntl
import ipaddress
import socket
import struct
from contextlib import suppress
from pathlib import Path

from rs3gw.setup.core.choices import DEFAULT_PORT, SetupError, Token

LOOPBACK = "127.0.0.1"
SIOCGIFADDR = 0x8915
# For several nodes on one machine.
USUAL_PORTS = range(DEFAULT_PORT, DEFAULT_PORT + 200, 10)


def own_host(token: Token | None) -> str:
    """Return the address that faces the token's node, or else the default route."""
    if token:
        with suppress(OSError, UnicodeError):
            return _address_towards(token.host)
    with suppress(OSError, StopIteration):
        routes = map(str.split, Path("/proc/net/route").read_text(encoding="ascii").splitlines())
        return _address_of(next(route[0] for route in routes if route[1] == "00000000"))
    return LOOPBACK


def _address_towards(host: str) -> str:
    family, *_, address = socket.getaddrinfo(host.strip("[]"), DEFAULT_PORT)[0]
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect(address)  # For UDP, this only looks up the route.
        own = str(probe.getsockname()[0])
    return f"[{own}]" if ":" in own else own


def _address_of(interface: str) -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        answer = fcntl.ioctl(probe, SIOCGIFADDR, struct.pack("256s", interface.encode()))
    return socket.inet_ntoa(answer[20:24])


def bind_host(host: str) -> str:
    """Return where a node listens: everywhere for a name, or for an address behind NAT."""
    if host == "localhost":
        return LOOPBACK
    with suppress(ValueError):
        ipaddress.ip_address(host.strip("[]"))
        if is_free(host, 0):
            return host
    return "[::]" if ":" in host else "0.0.0.0"  # noqa: S104


def free_port(host: str, wanted: int | None) -> int:
    """Return a port that is free together with the next one."""
    ports = [wanted] if wanted else USUAL_PORTS
    for port in ports:
        if is_free(host, port) and is_free(host, port + 1):
            return port
    raise SetupError(
        f"The node cannot listen on the ports {ports[0]} and {ports[0] + 1}. Stop the program that "
        "uses them, or choose another port with --address HOST:PORT."
    )


def is_free(host: str, port: int) -> bool:
    with (
        suppress(OSError),
        socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as one,
    ):
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        one.bind((host.strip("[]"), port))
        return True
    return False
