"""Creates the missing buckets of `RS3GW_INIT_BUCKETS`."""

import logging
import threading

from django.conf import settings

from replication.log.errors import CreationRefused, WriteIndeterminate, WriteRefused
from replication.log.writes import bucket_writes
from rs3gw.common import clock, shared_state, stopping
from rs3gw.common.database import release_connections
from rs3gw.common.errors import Rs3gwError, SettingError
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.errors import BucketAlreadyExists, BucketAlreadyOwnedByYou

logger = logging.getLogger(__name__)
RETRY_SECONDS = 0.5
# A node that joins a large region copies its index first.
WAIT_SECONDS_MAX = 3600.0
# A web process that replaces another one must not bring back a bucket that was deleted since.
_is_done = shared_state.shared_integers()


def check() -> None:
    """Raise `SettingError` for an invalid bucket name."""
    for name in settings.RS3GW_INIT_BUCKETS:
        if problem := check_new_bucket_name(name):
            raise SettingError("RS3GW_INIT_BUCKETS", name, problem)


def create_in_background() -> None:
    """Create the buckets in the background, because a cluster node cannot write at once."""
    if settings.RS3GW_INIT_BUCKETS and settings.RS3GW_CLUSTER_ENABLED and not _is_done[0]:
        threading.Thread(target=create_missing, name="first-buckets", daemon=True).start()


def create_missing() -> None:
    deadline = clock.monotonic() + WAIT_SECONDS_MAX
    for name in settings.RS3GW_INIT_BUCKETS:
        try:
            while not _try_create(name):
                if clock.monotonic() > deadline or stopping.is_stopping():
                    logger.warning("bucket %s was not created; the next start tries again", name)
                    break
                clock.sleep(RETRY_SECONDS)
        except Rs3gwError as error:
            logger.error("bucket %s was not created: %s", name, error)  # noqa: TRY400
        finally:
            release_connections()
    _is_done[0] = True


def _try_create(name: str) -> bool:
    """Create a bucket unless it exists; return False if the node cannot write yet."""
    try:
        bucket_writes.create_bucket(name=name)
    except CreationRefused:
        logger.info("bucket %s was not created: this region is a standby", name)
    except WriteRefused:
        return False
    except BucketAlreadyOwnedByYou, BucketAlreadyExists:
        return True
    except WriteIndeterminate:
        logger.info("created bucket %s; other nodes confirm it later", name)
    else:
        logger.info("made bucket %s", name)
    return True
