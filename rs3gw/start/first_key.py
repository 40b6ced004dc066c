"""Creates the first S3 access key when a node is initialised.

A start that initialises a node calls `from_minio` and then `ensure`. The first key comes from
RS3GW_INIT_ACCESS_KEY and RS3GW_INIT_SECRET_KEY, or from MinIO's root user, or is generated.

The nodes of a region (a cluster) share their access keys, so only one of them may generate the
first key. A server that is configured with the addresses of other nodes (its *seeds*) therefore
generates none at its start. The module `awaited_credentials` asks those nodes later, and calls
`create_awaited` if they choose this node.

Secrets are stored encrypted, and a `SealError` means that a secret cannot be decrypted.
"""

import contextlib
import logging
from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings

from cluster import conf as cluster_conf
from cluster import last_members
from cluster.models import Node
from replication.log.receiving import copy_on_join
from rs3gw.common import identity
from rs3gw.common.environment import join_grant
from rs3gw.common.errors import SealError, SettingError
from rs3gw.s3.accounts import access_keys, first_credentials
from rs3gw.s3.accounts import users as accounts_users
from rs3gw.s3.accounts.core.first_creator import Credential
from rs3gw.s3.models import AccessKey
from rs3gw.start import minio_root_key

logger = logging.getLogger(__name__)
# The number of existing access keys that the message of a joining node lists by name.
KEYS_SHOWN_MAX = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class FirstKey:
    """What a start has to tell the operator about access keys.

    Attributes:
        access_key: The ID of the new key; "" if no key was created. All fields are empty if the key
            exists already, or if its creation was deferred.
        is_from_minio: Whether the key is MINIO_ROOT_USER with MINIO_ROOT_PASSWORD.
        keys_of_region: For a node that joins others, a message about the region's access keys.
    """

    access_key: str = ""
    secret_key: str = ""
    is_from_minio: bool = False
    keys_of_region: str = ""


def from_minio() -> tuple[str, str]:
    """Return MinIO's root user and password if they are to become the first key; else ("", "").

    They apply only if the node is new, is not part of a cluster, and has no RS3GW_INIT_ key in its
    settings. Clusters are excluded because an empty node cannot know that its region is new: the
    other nodes may just be down.
    """
    # `rs3gw server` leaves this marker file if it creates a node while MinIO's root user is not
    # set. The node then still counts as new, so that a later start can take that user as a key.
    awaits_root_user = (settings.RS3GW_DATA_DIR / minio_root_key.AWAITED_MARK).exists()
    # A node gets its identity file at its first start.
    is_new = awaits_root_user or not identity.path().exists()
    has_key_in_settings = settings.RS3GW_INIT_ACCESS_KEY or settings.RS3GW_INIT_SECRET_KEY
    if not is_new or cluster_conf.is_enabled() or has_key_in_settings:
        return "", ""
    return minio_root_key.read()


def ensure(minio_key: tuple[str, str], *, may_defer: bool) -> FirstKey:
    """Create the first access key if this node has to, and return what to tell the operator.

    No key is created in three cases: the key exists already; the node belongs to a region that has
    keys; or the key would have to be generated, and another node may be the one to do so.

    Args:
        minio_key: The result of `from_minio`. Call that function before the node's identity file
            is written, because the node no longer counts as new afterwards.
        may_defer: Whether this start goes on to serve, and so can print a key later, after it has
            asked the other nodes.
    """
    minio_user, minio_password = minio_key
    if minio_user:
        # MinIO's root user is taken now, so remove the marker that lets a later start take it.
        (settings.RS3GW_DATA_DIR / minio_root_key.AWAITED_MARK).unlink(missing_ok=True)
    else:
        _note_ignored_minio_key()
    # If the settings name a key, only that key counts as existing. Otherwise any key does.
    if _has_access_key(settings.RS3GW_INIT_ACCESS_KEY or minio_user):
        _warn_of_changed_secret()
        return FirstKey()
    # A node that joins an existing region creates no key, not even the one in its settings.
    if keys_of_region := _region_keys_message():
        return FirstKey(keys_of_region=keys_of_region)
    config = cluster_conf.cluster_config()
    # A key from the settings is the same everywhere, so every node may create it. A generated key
    # must be created by one node only.
    has_seeds = cluster_conf.is_enabled() and bool(config.other_seeds())
    if has_seeds and not settings.RS3GW_INIT_ACCESS_KEY:
        if may_defer:
            # This only notes that the key is to be created later, and returns at once.
            first_credentials.begin_waiting(Credential.KEY)
            return FirstKey()
        # This is `rs3gw init-node`, which cannot defer: it runs before the nodes can meet, and
        # scripts read the key from its output. So the node with the lowest address creates the key.
        lowest_address = min([config.advertise_addr, *config.other_seeds()])
        if lowest_address != config.advertise_addr:
            return FirstKey(
                keys_of_region=f"The first access key of the region {settings.RS3GW_REGION} is "
                f"created by its node at {lowest_address}."
            )
    # An ID or a secret that is None is generated.
    key, secret = access_keys.create_access_key(
        name="first",
        access_key_id=settings.RS3GW_INIT_ACCESS_KEY or minio_user or None,
        secret_key=settings.RS3GW_INIT_SECRET_KEY or minio_password or None,
    )
    if minio_password == "minioadmin":  # noqa: S105
        logger.warning("everybody knows the secret minioadmin: replace this key before production")
    return FirstKey(access_key=key.access_key_id, secret_key=secret, is_from_minio=bool(minio_user))


def create_awaited() -> str:
    """Create the first key, after the region's nodes chose this node; return the line to print."""
    given_secret = settings.RS3GW_INIT_SECRET_KEY
    key, secret = access_keys.create_access_key(name="first", secret_key=given_secret or None)
    if given_secret:
        return f"access key {key.access_key_id} with RS3GW_INIT_SECRET_KEY as secret"
    return f"access key {key.access_key_id} secret {secret}"


def _has_access_key(key_id: str) -> bool:
    """Return whether the key with this ID exists, or any key if `key_id` is ""."""
    keys = AccessKey.objects.filter(access_key_id=key_id) if key_id else AccessKey.objects.all()
    return keys.exists()


def _warn_of_changed_secret() -> None:
    """Warn if RS3GW_INIT_SECRET_KEY differs from the secret of the existing key."""
    key_id, secret = settings.RS3GW_INIT_ACCESS_KEY, settings.RS3GW_INIT_SECRET_KEY
    if not key_id or not secret:
        return
    key = AccessKey.objects.get(access_key_id=key_id)
    with contextlib.suppress(SealError):
        if access_keys.decrypt_secret(key) != secret:
            logger.warning(
                "the access key %s keeps its original secret: RS3GW_INIT_SECRET_KEY only applies "
                "to a new key. Replace the key under Access keys in the admin",
                key_id,
            )


def _note_ignored_minio_key() -> None:
    """Log a hint if MinIO's root user is set, but no access key has that name and secret."""
    with contextlib.suppress(SettingError, SealError):
        user, password = minio_root_key.read()
        key = AccessKey.objects.filter(access_key_id=user).first()
        if user and (key is None or access_keys.decrypt_secret(key) != password):
            logger.info(
                "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD only apply to a new node without a "
                "cluster. Change keys under Access keys in the admin"
            )


def _region_keys_message() -> str:
    """Return a message that the region's existing access keys work on this node too.

    If this node has no keys yet, it asks its seeds for theirs. The result is "" if the node has no
    peers, or if the region may have no key yet. Seeds that do not answer look like seeds without
    keys, so "" does not prove that the region is new.
    """
    config = cluster_conf.cluster_config()
    seeds = config.other_seeds()
    # Other nodes are known from the settings, from a file of the last run, or from the database.
    has_others = seeds or last_members.addresses() or Node.objects.exclude(is_self=True).exists()
    if not cluster_conf.is_enabled() or not has_others:
        return ""
    region = settings.RS3GW_REGION
    is_enabled_by_key = _known_keys(seeds)
    if is_enabled_by_key:
        usable = [key_id for key_id, is_enabled in is_enabled_by_key.items() if is_enabled]
        shown = ", ".join(sorted(usable)[:KEYS_SHOWN_MAX]) or "none is enabled"
        more = f" and {len(usable) - KEYS_SHOWN_MAX} more" if len(usable) > KEYS_SHOWN_MAX else ""
        return f"The access keys of the region {region} work on this node too: {shown}{more}."
    # No key is known yet. In two cases the node belongs to an existing region all the same, and
    # will get that region's keys. The join grant is the file that a join with a token leaves.
    has_joined_with_token = join_grant.exists(settings.RS3GW_DATA_DIR)
    # Without seeds, the other nodes can only be known from an earlier run. And without a first key
    # either, nothing in the settings sets up a new region.
    has_only_remembered_peers = not seeds and not settings.RS3GW_INIT_ACCESS_KEY
    if has_joined_with_token or has_only_remembered_peers:
        return f"The access keys of the region {region} work on this node too."
    return ""


def _known_keys(seeds: Sequence[str]) -> dict[str, bool]:
    """Return whether each access key is enabled, by its ID. A node without keys asks its seeds."""
    if local_keys := dict(AccessKey.objects.values_list("access_key_id", "is_enabled")):
        return local_keys
    # Registers are the region's replicated records, and `KEY_SCOPE` selects those of access keys.
    # A deleted key has the value None.
    registers = copy_on_join.fetch_registers(accounts_users.KEY_SCOPE, seeds)
    return {key_id: bool(value and value["is_enabled"]) for key_id, value in registers.items()}
