"""The start-up steps that a node takes only if it is going to serve requests.

Other commands, such as `migrate`, also start the node, but skip these steps. `prepare` runs before
the node opens its ports, and can still refuse the start. `begin` runs once the ports are open.

The *protection goal* says how many disks (drives) or nodes of the region (the cluster) may fail. To
meet the goal, the content of an object, its *body*, is stored as several whole copies or as
erasure-coded *pieces*. A node can also keep its bodies at another S3 endpoint.
"""

import logging
from collections.abc import Callable
from functools import partial

from django.conf import settings

from cluster.services import joining
from replication.log.sending import lanes
from replication.repair.healing import majority_writes
from replication.repair.protection import default_goal, first_goal, protection_goal, region_answers
from rs3gw.backup_status import index_copies
from rs3gw.bodies import copy_counts
from rs3gw.common import absences, node_confirmation
from rs3gw.common.crypto import keyring
from rs3gw.common.errors import SettingError
from rs3gw.start import database_checks, first_buckets
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage.core import erasure_code
from rs3gw.storage.disks import abandoned_files, disk_list, location_fill, s3_bodies, unused_bodies
from rs3gw.storage.errors import BodyStoreDown, BodyStoreRefused

logger = logging.getLogger(__name__)


def prepare() -> None:
    """Check the keyring, the S3 body store and erasure coding; delete files left by a crash.

    The keyring has the master keys for the encryption of objects.

    Raises:
        SettingError: The keyring or the S3 endpoint for bodies cannot be used.
        CodeBroken: The region may have pieces, and this machine cannot compute them.
    """
    database_checks.log_warnings()
    keyring.check()
    _check_body_endpoint()
    if _may_have_pieces():
        erasure_code.self_test()
    abandoned_files.delete_at_start()
    # Create the lock file of the garbage collection now, so that an idle node writes nothing later.
    unused_bodies.create_lock_file()
    absences.detect()


def begin(way: StartCommand, say: Callable[[str], None]) -> None:
    """Set up the node's drives, and start to join the cluster. The node's ports are already open.

    Args:
        way: The way in which the node was started, that is, by which command.
        say: Shows one line to the operator.
    """
    # `SERVE_DRIVES` is the command `rs3gw server` with several drives. `RS3GW_MINIO_DRIVES` lists
    # the drives of a stopped MinIO, whose objects the node is to import.
    if way is StartCommand.SERVE_DRIVES or settings.RS3GW_MINIO_DRIVES:
        _prepare_drives(say)
    else:
        _protect_new_node(say, tolerated_disk_failures=None)
    if disk_list.all_disks() and node_confirmation.is_confirmed():
        from rs3gw.backup.on_disks import key_sharing

        # The first write is journalled under a secret key that may be new.
        key_sharing.take_turn()
    # A node in a cluster records "since time T, every write has waited for a majority of the
    # nodes". Clear that record, because the node cannot vouch for the time in which it was down.
    majority_writes.begin_anew()
    joining.start()
    # Create the queues (lanes) of the changes that are to be sent to other nodes and regions.
    lanes.ensure_lanes()
    # Create the buckets of RS3GW_INIT_BUCKETS. A node in a cluster cannot write yet, and creates
    # them later.
    if not settings.RS3GW_CLUSTER_ENABLED:
        first_buckets.create_missing()


def _may_have_pieces() -> bool:
    """Return whether the protection goal allows pieces, or pieces remain from a former goal."""
    goal = protection_goal.current()
    if goal is None:
        # Pieces are made only under a goal. Goals are never deleted, so there has never been one.
        return False
    allows_pieces = not goal.copies_only
    return allows_pieces or copy_counts.has_pieces()


def _check_body_endpoint() -> None:
    """Check the S3 endpoint that stores the bodies, if such an endpoint is configured.

    An endpoint that is down causes only a warning.

    Raises:
        SettingError: The endpoint rejects the node's settings for it.
    """
    config = settings.RS3GW_BODY_ENDPOINT
    if config is None:
        return
    try:
        # This call connects to the endpoint.
        s3_bodies.endpoint()
        # A background task fills the table of body locations by listing each disk and the endpoint.
        # If the endpoint is empty, there is nothing to list, so mark its listing as done.
        location_fill.skip_empty_endpoint()
    except BodyStoreRefused as error:
        raise SettingError("RS3GW_BODY_STORE_URL", f"s3://{config.bucket}", error.reason) from None
    except BodyStoreDown:
        logger.warning("large objects can be neither read nor written until the endpoint answers")


def _prepare_drives(say: Callable[[str], None]) -> None:
    """Start the import from MinIO's drives, if there are any, and protect a new node's data."""
    if settings.RS3GW_MINIO_DRIVES:
        from rs3gw.importing.minio import volume_import

        # If the node is new, `take_over` calls `protect` with the number of disks that may fail.
        volume_import.take_over(say, protect=partial(_protect_takeover, say))
    else:
        _protect_new_node(say, first_goal.disks_as_in_minio())


def _protect_takeover(say: Callable[[str], None], parity: int) -> None:
    """Give a node that takes over from MinIO the protection that fits beside MinIO's files."""
    if not parity and len(settings.RS3GW_MINIO_DRIVES) > 1 and default_goal.needed():
        # MinIO keeps parity on several drives, unless its operator has chosen none.
        protection_goal.decline_default()
    _protect_new_node(say, parity)


def _protect_new_node(say: Callable[[str], None], tolerated_disk_failures: int | None) -> None:
    """Give a new node its first protection goal, and back up the node's index to its drives.

    Nothing happens if the node has a goal, buckets or other nodes, or if its drives cannot meet the
    goal.

    Args:
        tolerated_disk_failures: How many disks may fail, unless the settings say so. None chooses
            the default.
    """
    new_goal = first_goal.record_for_new_node(tolerated_disk_failures)
    if new_goal:
        from rs3gw.backup.on_disks import copy_upkeep

        backup_drive_count = index_copies.wanted_count()
        # Run one round of the index backup now, on at most that many drives.
        copy_upkeep.take_turn(backup_drive_count)
        # For example "2 disks may fail".
        protection_text = region_answers.expected_text()
        say(f"protected: {protection_text}")
