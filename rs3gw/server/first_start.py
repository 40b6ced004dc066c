"""Initialises a new node: tables, identity, clock, first admin and first key."""

import logging
from collections.abc import Callable
from dataclasses import asdict, dataclass

from django.conf import settings

from cluster import conf as cluster_conf
from cluster.services import joining
from replication.bodies import copy_counts
from replication.log.sending import lanes
from replication.repair import writer_ids
from replication.repair.protection import protection_goal
from rs3gw.backup import disk_layout, newer_index
from rs3gw.common import identity
from rs3gw.common.crypto import keyring
from rs3gw.common.environment import env, join_grant, minio_drives, minio_variables, silent_drives
from rs3gw.common.errors import SettingError
from rs3gw.server import (
    database_checks,
    first_key,
    first_login,
    migrating,
    secret_key_change,
    token_startup,
    unconfirmed_start,
)
from rs3gw.storage import clock_shards
from rs3gw.storage.core import erasure_code
from rs3gw.storage.disks import (
    abandoned_files,
    disk_probes,
    location_fill,
    s3_bodies,
    unused_bodies,
)
from rs3gw.storage.errors import BodyStoreDown, BodyStoreRefused, DiskError

logger = logging.getLogger(__name__)
CLUSTER_SETTINGS = ("RS3GW_CLUSTER_SEED_NODES", "RS3GW_CLUSTER_ADVERTISE_ADDR")


@dataclass(frozen=True, slots=True, kw_only=True)
class FirstStart:
    """The credentials that the first start has created, to be shown to the operator.

    Attributes:
        admin_user: "" if no admin was created.
        admin_password: "" unless it was generated.
        access_key: "" if no key was created.
        is_from_minio: Whether the key is MINIO_ROOT_USER with MINIO_ROOT_PASSWORD.
        keys_of_region: For a node that joins others: a message that names their access keys.
    """

    node_id: str
    admin_user: str = ""
    admin_password: str = ""
    access_key: str = ""
    secret_key: str = ""
    is_from_minio: bool = False
    keys_of_region: str = ""


def prepare(say: Callable[[str], None] = logger.info, *, is_serving: bool = False) -> FirstStart:
    """Create what this node is missing, and change nothing that exists.

    Raises:
        IdentityError: Data directory, settings and database do not belong together.
        SettingError: The settings name other nodes, and leave open whether to join them.
        NotJoined: The node must join first, or it would seal secrets with the wrong key.
        UnusableDatabase: A node cannot run on this database.
        DiskError: The disks have a newer index than the database, or MinIO could erase them.
        Refused: MinIO's drives cannot be taken over.
    """
    if token_startup.must_join():
        raise token_startup.NotJoined
    database_checks.check()
    newer_index.refuse_start()
    _refuse_disks_of_lost_node()
    _refuse_accidental_standalone()
    if settings.RS3GW_MINIO_DRIVES:
        minio_variables.resolve()
    minio_key = first_key.from_minio()
    settings.RS3GW_DATA_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not identity.path().exists():
        _look_at_minio(say)
    migrating.ensure_tables()
    node = identity.ensure()
    writer_ids.adopt_former_database()
    clock_shards.init_clock()
    unconfirmed_start.detect_restore_or_copy()
    admin_user, admin_password = first_login.ensure_admin()
    key = first_key.ensure(minio_key, may_defer=is_serving)
    return FirstStart(
        node_id=node.node_id, admin_user=admin_user, admin_password=admin_password, **asdict(key)
    )


def _why_folders_are_unsafe() -> list[str]:
    folders = dict.fromkeys([str(settings.RS3GW_DATA_DIR), *settings.RS3GW_BODY_DIRS])
    return minio_drives.why_any_is_unsafe(silent_drives.leave_out(folders))


def _look_at_minio(say: Callable[[str], None]) -> None:
    """Refuse before the node is made, because it shows its first password only once."""
    if reasons := _why_folders_are_unsafe():
        raise DiskError(reasons[0])
    if settings.RS3GW_MINIO_DRIVES:
        from rs3gw.minio import volume_import, volume_survey

        volume_survey.parity_that_fits(volume_import.look_first(say))


def _refuse_disks_of_lost_node() -> None:
    """With the key of these disks, `newer_index` has named a shorter command already."""
    seeds = set(settings.RS3GW_CLUSTER_SEED_NODES) - {settings.RS3GW_CLUSTER_ADVERTISE_ADDR}
    joins_others = join_grant.exists(settings.RS3GW_DATA_DIR) or (
        cluster_conf.is_enabled() and seeds
    )
    if identity.path().exists() or joins_others:
        return
    if reason := disk_layout.why_no_new_node(silent_drives.leave_out(settings.RS3GW_BODY_DIRS)):
        raise DiskError(reason)


def _refuse_accidental_standalone() -> None:
    """Refuse to start an empty standalone node whose settings name a cluster.

    A node that joined by token keeps its membership in the data directory. After losing its disk,
    it would otherwise start as an empty standalone server at the old address.
    """
    is_chosen = env.is_set("RS3GW_CLUSTER_ENABLED")
    if settings.RS3GW_CLUSTER_ENABLED or is_chosen or identity.path().exists():
        return
    named = [name for name in CLUSTER_SETTINGS if env.is_set(name)]
    if named:
        raise SettingError(
            "RS3GW_CLUSTER_ENABLED",
            "",
            f"it must be set when {named[0]} is, because the data directory is empty. Set true for "
            "a node of a region; if it joined by a token and lost its disk, then run `rs3gw join` "
            "with a new token. Set false for a new standalone node",
        )


def check(*, has_tables: bool = False) -> None:
    """Refuse to serve with a database that another data directory wrote.

    Args:
        has_tables: Whether `prepare` has just brought the tables up to date.

    Raises:
        IdentityError: `init_node` was not run, or the two do not belong together.
        TablesMissing: The tables are of an older release.
        TablesNewer: They are of a newer one.
        SettingError: The keyring or the S3 endpoint for bodies cannot be used.
        UnusableDatabase: A node cannot run on this database.
        DiskError: The disks have a newer index than the database.
        CodeBroken: The region may have pieces, and this machine cannot compute them.
    """
    database_checks.check()
    database_checks.log_warnings()
    identity.load()
    if not has_tables:
        newer_index.refuse_start()
        migrating.check()
    keyring.check()
    for reason in _why_folders_are_unsafe():
        logger.warning("%s", reason)
    for problem in secret_key_change.check(["default"]):
        logger.warning("%s %s", problem.msg, problem.hint)
    writer_ids.adopt_former_database()
    clock_shards.init_clock()
    disk_probes.check_all()
    unconfirmed_start.prepare()
    _check_body_endpoint()
    if (goal := protection_goal.current()) and (not goal.copies_only or copy_counts.has_pieces()):
        erasure_code.self_test()
    abandoned_files.delete_at_start()
    unused_bodies.create_lock_file()


def _check_body_endpoint() -> None:
    """Fail if the S3 endpoint rejects the settings; only warn if it is down."""
    config = settings.RS3GW_BODY_ENDPOINT
    if config is None:
        return
    try:
        s3_bodies.endpoint()
        location_fill.skip_empty_endpoint()
    except BodyStoreRefused as error:
        raise SettingError("RS3GW_BODY_STORE_URL", f"s3://{config.bucket}", error.reason) from None
    except BodyStoreDown:
        logger.warning("large objects can be neither read nor written until the endpoint answers")


def join_cluster() -> None:
    """Start joining the region; the worker's scheduled tasks complete it."""
    joining.start()
    lanes.ensure_lanes()
