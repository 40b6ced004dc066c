"""Issues and renews the certificate of a node with RS3GW_CLUSTER_TLS=auto.

Nobody trusts its issuer: peers accept it for its proof (`cluster.certificate_proofs`). So a node
needs no other one to get it, and a lost file is simply made again.
"""

import logging
import ssl
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from django.conf import settings

from cluster import certificate_authority
from cluster.core import certificate_names
from rs3gw.common import clock, identity
from rs3gw.common.private_file import locked_directory, write_durably

logger = logging.getLogger(__name__)
FILE_NAME = "tls-auto.pem"
LIFETIME_DAYS = 90
RENEW_BEFORE = timedelta(days=60)
# An idle node renews only during its check hours.
OVERDUE_BEFORE = timedelta(days=52)


def path() -> Path:
    """One file holds certificate and key, so that both are replaced at once."""
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME


def renew_if_due() -> None:
    """Issue a certificate unless this node has a fresh one; raises `OSError`."""
    uri = certificate_names.node_uri(settings.RS3GW_REGION, identity.load().node_id)
    with locked_directory(path().parent):
        now = clock.utcnow()
        if _is_fresh(uri, now):
            return
        issued = certificate_authority.create(now).issue([uri], [], days=LIFETIME_DAYS, now=now)
        write_durably(path(), issued.chain + issued.key)
    logger.info("issued a certificate for the cluster port, valid until %s", issued.expires_at)


def _is_fresh(uri: str, now: datetime) -> bool:
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(path(), password="")
        found = x509.load_pem_x509_certificate(path().read_bytes())
        names = found.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except OSError, ValueError, x509.ExtensionNotFound:
        return False
    is_own = names.get_values_for_type(x509.UniformResourceIdentifier) == [uri]
    return is_own and found.not_valid_before_utc <= now < found.not_valid_after_utc - RENEW_BEFORE
