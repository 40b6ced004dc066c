"""The secrets that a node keeps in its data directory, and loses with it."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, replace
from typing import Any

from django.conf import settings

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.common import identity, path_checks
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import generated_key, join_grant
from rs3gw.common.private_file import write_durably


def stored_grant() -> dict[str, Any] | None:
    """Return what this node got when it joined with a token."""
    grant = join_grant.load(settings.RS3GW_DATA_DIR)
    return None if grant is None else asdict(grant)


def _takes_key(secret_key: str) -> bool:
    """A key that the node has generated is a part of the data that a restore replaces."""
    if secret_key in secretbox.node_secrets() or join_grant.exists(settings.RS3GW_DATA_DIR):
        return False
    return settings.RS3GW_HAS_OWN_KEY or (
        settings.RS3GW_AWAITS_KEY and not path_checks.exists(identity.path())
    )


@contextmanager
def adopted(manifest: Mapping[str, Any]) -> Iterator[None]:
    """Use the backup's secret key and grant unless others are set; store them after the block."""
    secrets, folder = manifest["secrets"], settings.RS3GW_DATA_DIR
    takes_key = _takes_key(secrets["RS3GW_SECRET_KEY"])
    grant = None if settings.RS3GW_CLUSTER_SECRET else manifest.get("grant")
    if (takes_key or grant) and manifest["region"] != settings.RS3GW_REGION:
        raise BackupError(
            f"The backup is from another region. Set RS3GW_REGION={manifest['region']} for this "
            "command and for the node."
        )
    if takes_key:
        settings.SECRET_KEY = secrets["RS3GW_SECRET_KEY"]
    if grant:
        settings.RS3GW_CLUSTER_SECRET = secrets["RS3GW_CLUSTER_SECRET"]
    yield
    if takes_key:
        write_durably(folder / generated_key.FILE_NAME, f"{settings.SECRET_KEY}\n")
    if grant:
        sealed = join_grant.seal(settings.RS3GW_CLUSTER_SECRET, settings.SECRET_KEY)
        join_grant.save(folder, replace(join_grant.Grant(**grant), sealed_secret=sealed))
