"""The name of a node in its certificate: the URI `rs3gw://<region>/<node id>`.

Other names in it do not count: host names say where a node is, not which one.
"""

from collections.abc import Mapping

from cluster.core.config import NODE_ID

SCHEME = "rs3gw://"


def node_uri(region: str, node_id: str) -> str:
    return f"{SCHEME}{region}/{node_id}"


def certified_node_id(certificate: Mapping[str, object] | None, region: str) -> str:
    """Return the node of a region that a certificate belongs to, "" for none.

    `certificate` has the form of `ssl.SSLSocket.getpeercert`.
    """
    names = (certificate or {}).get("subjectAltName", ())
    prefix = node_uri(region, "")
    node_ids = {
        str(text).removeprefix(prefix)
        for kind, text in (names if isinstance(names, tuple) else ())
        if kind == "URI" and str(text).startswith(prefix)
    }
    # Two names would let one node speak as two.
    node_id = node_ids.pop() if len(node_ids) == 1 else ""
    return node_id if NODE_ID.fullmatch(node_id) else ""
