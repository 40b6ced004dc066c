"""An authority and its certificates for a development cluster."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from cluster import certificate_authority
from cluster.core import certificate_names
from rs3gw.common import clock

# Some clients reject certificates that are valid for much longer, even from a private CA.
VALID_DAYS = 800
# The last two are for virtual-hosted buckets; OpenSSL refuses a wildcard below a top-level name.
HOSTS = ("127.0.0.1", "localhost", "s3.localhost", "*.s3.localhost")


@dataclass(frozen=True, slots=True)
class CertificateFiles:
    """Where the PEM files are: the authority's certificate, the servers', and the servers' key."""

    ca: Path
    cert: Path
    key: Path


def files_in(directory: Path) -> CertificateFiles:
    names = (
        certificate_authority.TRUST_NAME,
        certificate_authority.CERTIFICATE_NAME,
        certificate_authority.KEY_NAME,
    )
    return CertificateFiles(*(directory / name for name in names))


def make(directory: Path, nodes: Iterable[tuple[str, str]] = ()) -> CertificateFiles:
    """Create a CA and certificates for loopback; the CA's key is not saved.

    Args:
        directory: Gets a certificate for servers, and a folder with one for each node.
        nodes: Region and node id of each.
    """
    now = clock.utcnow()
    ca = certificate_authority.create(now)
    ca.issue([], HOSTS, days=VALID_DAYS, now=now).write(directory)
    for region, node_id in nodes:
        uri = certificate_names.node_uri(region, node_id)
        ca.issue([uri], HOSTS, days=VALID_DAYS, now=now).write(directory / node_id)
    return files_in(directory)
