"""Ends with status 0 when the web process of this container answers. Needs nothing but Python."""

import os
import re
import ssl
import sys
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path

TIMEOUT_SECONDS = 4
EVERYWHERE = ("", "0.0.0.0", "[::]")  # noqa: S104  (it is asked for, not listened on)


def address() -> str:
    """Return where the node listens; with MinIO's command, that may be in the command line."""
    usual = os.environ.get("RS3GW_BIND_ADDR", ":9000")
    try:
        command = os.fsdecode(Path("/proc/1/cmdline").read_bytes()).replace("\0", " ")
    except OSError:
        return usual
    if not re.search(r"(rs3gw|minio|silo) server ", command):
        return usual
    named = re.search(r""" --?address[ ='"]+(\S*:\d+)""", command)
    return named[1] if named else os.environ.get("MINIO_ADDRESS", usual)


def is_alive() -> bool:
    """Ask the S3 port. It answers plain HTTP with 400 if it has found MinIO's certificate."""
    status = status_of_port(has_tls=bool(os.environ.get("RS3GW_TLS_CERT")))
    return (status_of_port(has_tls=True) if status == 400 else status) == 200


def status_of_port(*, has_tls: bool) -> int:
    host, _, port = address().rpartition(":")
    if host in EVERYWHERE:
        host = "127.0.0.1"
    connection = HTTPConnection(host, int(port), timeout=TIMEOUT_SECONDS)
    if has_tls:
        # The certificate is for the name that clients use; nobody stands between here and there.
        unchecked = ssl._create_unverified_context()  # noqa: S323
        connection = HTTPSConnection(host, int(port), timeout=TIMEOUT_SECONDS, context=unchecked)
    connection.request("GET", "/healthz/live")
    return connection.getresponse().status


if __name__ == "__main__":
    try:
        sys.exit(0 if is_alive() else 1)
    except (OSError, HTTPException) as error:
        sys.exit(f"no answer: {error}")
