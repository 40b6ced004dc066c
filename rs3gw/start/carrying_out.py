"""Does the work of starting a node: creates, migrates, recovers or opens its data.

A start has three steps, which `starting` runs in order:

1. `gathering` examines the node's folders and database, and returns the `Evidence`.
2. `core.verdict` decides from the evidence what to do, and returns a `Verdict` with an `Action`.
3. `carry_out`, in this module, does what the verdict says. The folders are locked by then.

The verdict may also have a `Doubt`: a reason to believe that the node's data is a copy, or was
restored from a backup. The original node might then still be running. So the node is marked as
*unconfirmed*, and deletes and sends nothing until an operator confirms it.

The *index* is the metadata of all objects, in the database. A node without peers can keep backups
of the index on its object disks (also called drives), with a *journal* of the later changes.
"""

import logging
import tempfile
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from pathlib import Path

from django.conf import settings
from django.db import OperationalError, connection

from cluster.services import member_table
from replication.repair import writer_ids
from rs3gw.backup import confirming, unknown_report
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.journal import opening
from rs3gw.backup_status import index_copies
from rs3gw.common import data_location, identity, node_confirmation
from rs3gw.common.environment import generated_key, minio_variables, rehearsal_mark
from rs3gw.common.node_confirmation import Cause
from rs3gw.start import first_key, first_login, folders, migrating, serving_steps
from rs3gw.start.core import report
from rs3gw.start.core.evidence import Contents, Evidence, Tables, Way
from rs3gw.start.core.verdict import Action, Doubt, Verdict, why_unmappable
from rs3gw.start.first_key import FirstKey
from rs3gw.storage import clock_shards, unseen_writes
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.errors import DiskError

logger = logging.getLogger(__name__)
# A function that shows one line to the operator.
Say = Callable[[str], None]


class Next(Enum):
    """What the caller must do after an action that has made the evidence out of date."""

    # Gather the evidence again, and ask for a new verdict.
    ASK_AGAIN = auto()
    # Restart the process, because the settings must be read again too.
    RESTART = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Started:
    """The result of a finished start, with the credentials that it has created for the operator.

    Attributes:
        admin_user: The name of the new admin; "" if no admin was created.
        admin_password: The admin's password if it was generated; otherwise "".
        key: The first S3 access key; its fields are empty if none was created.
    """

    action: Action
    admin_user: str = ""
    admin_password: str = ""
    key: FirstKey = field(default_factory=FirstKey)


def carry_out(evidence: Evidence, verdict: Verdict, say: Say) -> Started | Next:
    """Do what the verdict says, as far as the command that starts the node needs it.

    `evidence.way` is that `rs3gw` command, and decides how much is done:

    - `backup restore` needs nothing from here.
    - A join, `migrate` and other offline commands (`Way.COMMAND`) only get a data directory.
    - All other commands also get migrated tables and a node that is ready for work.
    - Commands that create what is missing (`way.initialises`), such as `serve --init`, also get the
      first admin and the first access key.

    Returns:
        `Started` if the start is finished, or else what the caller must do next.
    """
    way, action = evidence.way, verdict.action
    if way is Way.RESTORE:
        return Started(action=action)
    if action is Action.RECOVER:
        # After a failure, `starting` asks for a new verdict as if the command were `serve --init`.
        # That command never recovers by itself, so the recovery is not tried again.
        is_recovered = _recover_index(say)
        return Next.RESTART if is_recovered else Next.ASK_AGAIN
    if settings.RS3GW_MINIO_DRIVES and way.initialises:
        # The node takes over the drives of a stopped MinIO server. Load MinIO's file of variables
        # into the environment, as MinIO does when it starts.
        minio_variables.resolve()
    # `minio_key` is MinIO's root user and password if they become the first access key, and else
    # two empty strings. Read them now, so that invalid values fail the start before the admin is
    # created. After that, a failure would lose the admin's generated password, which is shown once.
    minio_key = first_key.from_minio() if way.initialises else ("", "")
    # `is_new` means that the data directory has no identity file of a node yet.
    if evidence.is_new and not _prepare_data_directory(evidence, action, say):
        # Another process has stored a different secret key first, which this process must read.
        return Next.RESTART
    if verdict.doubt and not evidence.is_new:
        # A new node is marked later, in `_open_node`, once it has an identity.
        _mark_unconfirmed(verdict.doubt)
    if action is Action.JOIN or way in {Way.MIGRATE, Way.COMMAND}:
        return Started(action=action)
    # Missing tables count as `OLDER` too, so this also creates the tables of a new node.
    if evidence.database.tables is Tables.OLDER:
        migrating.run()
    # `UPGRADE` asks only for the migration. The migrated database then needs a new verdict.
    if action is Action.UPGRADE:
        return Next.ASK_AGAIN
    _open_node(evidence, verdict)
    if not way.initialises:
        return Started(action=action)
    admin_user, admin_password = first_login.ensure_admin()
    # A command that runs the server (`way.serves`) may create the key later, after it has asked the
    # other nodes whether the cluster has one.
    key = first_key.ensure(minio_key, may_defer=way.serves)
    return Started(action=action, admin_user=admin_user, admin_password=admin_password, key=key)


def make_data_directory() -> None:
    """Create the data directory if it is missing; raise `DiskError` if that is impossible."""
    try:
        settings.RS3GW_DATA_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise DiskError(
            f"{settings.RS3GW_DATA_DIR} cannot be created: {error.strerror}. Name a folder that "
            "this user may write to:\n  RS3GW_DATA_DIR=/another/folder rs3gw serve"
        ) from None


def _prepare_data_directory(evidence: Evidence, action: Action, say: Say) -> bool:
    """Create a new node's data directory, test its file system, and store the generated secret key.

    Before a takeover of MinIO's drives, this also checks that the takeover is possible.

    Returns:
        False if another process has stored a different key first. This process must then restart,
        to read that key.
    """
    data_dir = settings.RS3GW_DATA_DIR
    # `migrate` on a database that RS3GW_DATABASE_URL names needs the data directory only if the
    # database's file is in it.
    if evidence.way is Way.MIGRATE and evidence.database.is_named:
        if Path(connection.settings_dict["NAME"]).is_relative_to(data_dir):
            make_data_directory()
        return True
    make_data_directory()
    # The node's processes share memory-mapped files, so the file system must support them.
    with tempfile.NamedTemporaryFile(dir=data_dir, prefix=".", buffering=0) as probe:
        probe.write(b"x")
        if not folders.can_map(Path(probe.name)):
            raise DiskError(why_unmappable(str(data_dir)))
    if action is Action.TAKE_OVER and evidence.way.initialises:
        from rs3gw.importing.minio import volume_import, volume_survey

        # Both calls raise an error if objects would be left out, or if their copy does not fit.
        survey = volume_import.look_first(say)
        volume_survey.parity_that_fits(survey)
    # `RS3GW_LACKS_KEY` means that no secret key was configured or stored, so this process has made
    # up a random key. Store that key. `store` returns the key that is in the file afterwards.
    if not settings.RS3GW_LACKS_KEY:
        return True
    stored_key = generated_key.store(data_dir, settings.SECRET_KEY)
    return stored_key == settings.SECRET_KEY


def _recover_index(say: Say) -> bool:
    """Restore a lost or outdated index from the disks, and return whether that has succeeded.

    The index is restored only if the disks provably have every acknowledged write.
    """
    from rs3gw.backup.on_disks import own_recovery

    try:
        # None means that the backups are opened with the node's own secret keys.
        own_recovery.recover(None, say, must_be_whole=True)
    except BackupError as error:
        say(f"The node does not recover its index by itself. {error.message}")
        return False
    say(f"The index is in {settings.RS3GW_DATA_DIR} now, with every change that was answered.")
    return True


def _mark_unconfirmed(doubt: Doubt) -> None:
    """Mark the node as unconfirmed, and record where its data directory is now.

    A later start compares the recorded location with the actual one to detect a copied directory.
    """
    if doubt.is_copy:
        # The writer ID (`actor`) labels the changes that a node replicates, so two running nodes
        # must not share one. Record that the copy still has the writer ID of its original.
        writer_id = identity.load().actor
        node_confirmation.mark_unconfirmed(Cause.COPIED, doubt.reason, shared_actor=writer_id)
    else:
        node_confirmation.mark_unconfirmed(Cause.RESTORED, doubt.reason)
    data_location.record()


def _open_node(evidence: Evidence, verdict: Verdict) -> None:
    """Make the node ready for work: set up its identity and clock, and check its disks.

    This also records that the node may have missed writes while it was down, and schedules the
    search for files that the index does not know.
    """
    identity.ensure()
    # `FORMER` means that an earlier database of this data directory has been put back.
    if evidence.database.contents is Contents.FORMER:
        logger.warning("this node has run with another database since it last used this one")
        writer_ids.renew_writer_id()
    # Create the rows of the logical clock that orders changes, or check that they are this node's.
    clock_shards.init_clock()
    if verdict.doubt and evidence.is_new:
        _mark_unconfirmed(verdict.doubt)
    data_location.record()
    if evidence.way.serves:
        for warning in report.warnings(evidence):
            logger.warning("%s", warning)
        disk_probes.check_all()
    # The result is not needed. The call opens the file with the journal's state, which the node's
    # processes share. That must happen before the node serves, because only then can a process tell
    # that the state is left over from an earlier run.
    with suppress(OperationalError):
        index_copies.may_have_journal()
    # Record the time from the database's newest write until now. If the database is an old copy,
    # the writes that it lacks were made in that gap. Both calls must come before any new write.
    unseen_writes.record_gap()
    unknown_report.plan_search()
    if evidence.way.serves:
        _hold_unconfirmed_node()
        serving_steps.prepare()


def _hold_unconfirmed_node() -> None:
    """Keep an unconfirmed node from acting as its original, and warn the operator.

    This runs before the ports open, and does nothing on a confirmed node. An unconfirmed node stops
    relying on the backups on its disks, which may belong to another database. If the node does not
    share its database with the original, it also turns the journal off. A copy without peers then
    takes a new writer ID too.

    A rehearsal is a node that was restored only to test a backup. It just gets a warning.
    """
    if node_confirmation.is_rehearsal():
        logger.warning("this node is a rehearsal. %s", rehearsal_mark.EFFECT)
        return
    # The mark is the stored record that the node is unconfirmed.
    mark = node_confirmation.unconfirmed_mark()
    member_row = member_table.own_row()
    if mark is None:
        return
    # Save the address of the original node, from which this node was copied or restored. The node's
    # row in the table of members still has that address, but is about to get the new one.
    address = mark.original_address or ("" if member_row is None else str(member_row.address))
    # `obstacle` is the reason why the last attempt to confirm the node failed. Clear it, so that
    # the other nodes are asked again. With `is_update`, nothing is saved if the node has been
    # confirmed meanwhile.
    node_confirmation.save(replace(mark, obstacle="", original_address=address), is_update=True)
    opening.give_up_backups()
    if _has_own_database():
        # Stop numbering changes for the journal. Otherwise an outdated database would soon reach
        # the journal's last number on the disks, and no longer be recognised as outdated.
        opening.end()
        confirming.renew_shared_writer_id()
    logger.warning(
        "this node is unconfirmed. %s %s %s",
        mark.reason,
        node_confirmation.EFFECT,
        node_confirmation.why_not_confirmable() or node_confirmation.HOW_TO_CONFIRM,
    )


def _has_own_database() -> bool:
    """Return whether the database is a file in the data directory, and so is not the original's.

    False means only that the original node may be using the same database, as with PostgreSQL.
    """
    name = str(connection.settings_dict["NAME"])
    return connection.vendor == "sqlite" and name.startswith(f"{settings.RS3GW_DATA_DIR}/")
