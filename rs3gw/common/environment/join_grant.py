"""The secret and settings that a node receives when it joins with a token.

They are stored in the data directory, with secrets sealed by RS3GW_SECRET_KEY, and read at every
start.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError, SettingError
from rs3gw.common.private_file import write_durably

FILE_NAME = "cluster.json"
PURPOSE = "cluster-secret"


@dataclass(frozen=True, slots=True, kw_only=True)
class Grant:
    """The secrets and settings that a node needs to be a member of a region.

    Attributes:
        cluster_id: Name of its cluster, which follows from region and secret.
        sealed_secret: The cluster secret, sealed with RS3GW_SECRET_KEY.
        seed_nodes: `host:port` of the nodes that were asked.
        sealed_signing: The members' signing secret at the time of the join, also sealed; "" if that
            was the cluster secret.
        settings: The region's shared settings; this node's own environment overrides them.
    """

    region: str
    cluster_id: str
    sealed_secret: str
    seed_nodes: tuple[str, ...]
    sealed_signing: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)

    def signing_secret(self, *secret_keys: str) -> str:
        """Return the signing secret from the time of the join; "" for the cluster secret.

        Raises:
            SealError: It was sealed with another RS3GW_SECRET_KEY.
        """
        if not self.sealed_signing:
            return ""
        opened = secretbox.unseal_with_any(secret_keys, self.sealed_signing, purpose=PURPOSE)
        return opened.decode()

    def secret(self, *secret_keys: str) -> str:
        """Return the cluster secret.

        Raises:
            SettingError: It was sealed with another RS3GW_SECRET_KEY.
        """
        try:
            opened = secretbox.unseal_with_any(secret_keys, self.sealed_secret, purpose=PURPOSE)
        except SealError:
            raise SettingError(
                "RS3GW_SECRET_KEY",
                "(hidden)",
                f"{FILE_NAME} in the data directory was encrypted with another key; use that key, "
                "or set RS3GW_CLUSTER_SECRET",
            ) from None
        return opened.decode()


def seal(secret: str, secret_key: str) -> str:
    """Return a cluster secret as `Grant.sealed_secret` holds it."""
    return secretbox.seal_with(secret_key, secret.encode(), purpose=PURPOSE)


def reseal(data_dir: Path) -> None:
    """Seal the grant again after RS3GW_SECRET_KEY has changed.

    Raises:
        SealError: No secret of this node decrypts it.
    """
    given = load(data_dir)
    if given is None:
        return
    secret = secretbox.reseal(given.sealed_secret, purpose=PURPOSE)
    signing = given.sealed_signing and secretbox.reseal(given.sealed_signing, purpose=PURPOSE)
    if (secret, signing) != (given.sealed_secret, given.sealed_signing):
        save(data_dir, replace(given, sealed_secret=secret, sealed_signing=signing))


def load(data_dir: Path) -> Grant | None:
    """Return the stored grant; None if this node has not joined with a token.

    Raises:
        SettingError: The file exists and cannot be read.
    """
    path = data_dir / FILE_NAME
    try:
        found = json.loads(path.read_text(encoding="utf-8"))
        return Grant(**{**found, "seed_nodes": tuple(found["seed_nodes"])})
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError, LookupError) as error:
        why = f"{path} cannot be read: {error}"
        raise SettingError("RS3GW_DATA_DIR", str(data_dir), why) from None


def save(data_dir: Path, grant: Grant) -> None:
    """Store the grant in a file that only the node's user can read."""
    write_durably(data_dir / FILE_NAME, json.dumps(asdict(grant)))


def exists(data_dir: Path) -> bool:
    """Return whether this node has joined by a token."""
    return path_checks.exists(data_dir / FILE_NAME)
