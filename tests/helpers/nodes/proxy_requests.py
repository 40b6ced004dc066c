"""Sends a request through a proxy exactly as it is given."""

import http.client
import ssl

from tests.helpers.nodes.proxies import DOMAIN

NAMES = ["nginx", "haproxy", "caddy", "traefik"]


def connect(proxy, address="127.0.0.1"):
    """Return a connection to a proxy from an address of this machine."""
    trust = ssl.create_default_context(cafile=proxy.ca)
    source = (address, 0)
    return http.client.HTTPSConnection(
        DOMAIN, proxy.https, timeout=90, context=trust, source_address=source
    )


def send(proxy, method, path, body=b"", headers=None, address="127.0.0.1"):
    """Send a request as it is; return its status and the answer's body."""
    connection = connect(proxy, address)
    try:
        connection.request(method, path, body, headers or {}, encode_chunked=True)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()
