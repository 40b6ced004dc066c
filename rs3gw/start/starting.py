"""Starts a node: examines its folders and database, then decides and acts on the findings.

Every `rs3gw` command that needs a node calls `start`. The argument `way` says which command that
is, such as `StartCommand.SERVE` or `StartCommand.MIGRATE`; `way.serves` is true for those that run
the server.

A start goes through *rounds* of three steps:

1. `gathering` collects the *evidence*: facts about the node's database and folders. The folders are
   the data directory, and the *drives* that hold the contents of objects.
2. `decide` gives the *verdict*: to create, upgrade, recover or serve the node, to wait, or to
   refuse. To recover is to rebuild the database from its backup on the drives.
3. This module locks the folders against other processes, and `carrying_out` acts on the verdict.

A normal start needs one round. A start with a new release may need two: the first round upgrades
the database, and the second finds the database up to date and returns.

Django reads its settings only once. So when they may have changed, after a recovery or a wait, the
process *restarts*: it runs its own command line again with `exec`.
"""

import logging
from collections.abc import Callable
from functools import partial
from typing import Protocol

from django.conf import settings
from django.db import DatabaseError, connections

from rs3gw.common import clock, installation
from rs3gw.common.environment import join_grant, silent_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.start import carrying_out, database_checks, folder_locks, gathering
from rs3gw.start.carrying_out import Say, Started
from rs3gw.start.core.evidence import Evidence, Peers, Reach, StartCommand
from rs3gw.start.core.verdict import Action, Verdict, decide
from rs3gw.storage.core.erasure_code import CodeBroken

logger = logging.getLogger(__name__)
# The pause before the evidence is gathered again, while a start waits or after another process has
# been quicker to lock the folders.
POLL_SECONDS = 0.5
# The most rounds of one start. An upgrade, a failed recovery and each lost race for the locks take
# one more round; the limit only ends a start that would otherwise loop forever.
ROUNDS_MAX = 20


class StartRefused(Rs3gwError):
    """The start was refused, or the database or a folder failed during the start."""

    code = "StartRefused"


class Runner(Protocol):
    """Runs work that uses the database or threads, and returns the work's result."""

    def __call__[Result](self, work: Callable[[], Result], /) -> Result: ...


def _run_here[Result](work: Callable[[], Result]) -> Result:
    """Run the work in this process. This is the default `Runner`."""
    return work()


def start(way: StartCommand, say: Say = logger.info, run: Runner = _run_here) -> Started:
    """Gather the evidence, get the verdict, and carry the verdict out.

    The server and `backup restore` keep the node's folders locked when this function returns.

    Args:
        say: Shows one line to the operator.
        run: Runs the steps that use the database or threads. A process that forks later passes a
            function that runs them in a child process.

    Raises:
        Rs3gwError: The node does not start. The message says why, and what to do.
    """
    try:
        return _start(way, say, run)
    except Rs3gwError:
        # Some of our errors are also an `OSError`. Their own advice is better than that below.
        raise
    except CodeBroken as error:
        # Erasure coding does not work on this machine.
        raise StartRefused(str(error)) from error
    except DatabaseError as error:
        raise StartRefused(database_checks.describe_failure(error)) from error
    except OSError as error:
        raise StartRefused(
            f"A file of the node cannot be used ({error}). Check the owner, the free space and the "
            "drive of its folder. This shows the state of all its stores:\n  rs3gw check"
        ) from error
    finally:
        keeps_locks = way.serves or way is StartCommand.RESTORE
        if not keeps_locks:
            folder_locks.release_all()


def _start(way: StartCommand, say: Say, run: Runner) -> Started:
    """Run rounds until the node has started; refuse the start after `ROUNDS_MAX` rounds."""
    for _ in range(ROUNDS_MAX):
        # Release the previous round's locks, or the evidence might show them as another node's.
        # That happens in a full or read-only folder, where a lock file cannot name its process.
        folder_locks.release_all()
        evidence, verdict = _wait_for_verdict(way, say, run)
        if not _lock_folders_if_needed(evidence):
            clock.sleep(POLL_SECONDS)
            continue
        outcome = run(partial(carrying_out.carry_out, evidence, verdict, say))
        if isinstance(outcome, Started):
            return outcome
        if outcome is carrying_out.Next.RESTART:
            # This replaces the process, and never returns.
            installation.restart_process()
        # The outcome asks for another round, as after an upgrade or a failed recovery.
        if verdict.action is Action.RECOVER:
            # The recovery has failed, or the process would have restarted above. Only the command
            # `rs3gw server` recovers automatically. `StartCommand.CREATE_AND_SERVE`, the way of
            # `rs3gw serve --init`, does not, so the next round will not try again.
            way = StartCommand.CREATE_AND_SERVE
    raise StartRefused(
        "The folders of this node cannot all be locked. Another process may keep starting on them, "
        "or two of their paths may lead to one folder. This shows them:\n  rs3gw check"
    )


def _wait_for_verdict(way: StartCommand, say: Say, run: Runner) -> tuple[Evidence, Verdict]:
    """Gather evidence until the verdict is no longer to wait, and return evidence and verdict.

    A server waits, for example, while another process has locked its folders. Without a wait, the
    loop runs once. A wait ends in one of these ways:

    - The verdict changes. The process restarts if its settings may be outdated by then. Otherwise
      the new verdict counts.
    - The node waits to join a cluster, and receives the cluster's secret and settings (the *join
      grant*). The process restarts to read them.
    - `verdict.wait_seconds` have passed. The start is refused.

    Raises:
        StartRefused: The verdict is a refusal, or the wait has timed out.
    """
    began_at = clock.monotonic()
    announced_reason = ""  # The reason that the operator was last told; "" before any wait.
    settings_may_be_outdated = False
    while True:
        evidence = gathering.read_files(way)
        # A folder's `holder` describes the process that has locked it; "" if none has. A second
        # server must not open the running node's database, and will be told to wait in any case.
        is_second_server = way.serves and any(folder.holder for folder in evidence.own_folders)
        if not is_second_server:
            evidence = run(partial(_add_database_state, evidence, is_quiet=bool(announced_reason)))
        verdict = decide(evidence)
        if verdict.action is not Action.WAIT:
            break
        if clock.monotonic() - began_at > verdict.wait_seconds:
            break
        if verdict.reason != announced_reason:
            announced_reason = verdict.reason
            minutes = verdict.wait_seconds / 60
            say(f"The start waits, for {minutes:.0f} minutes at most. {announced_reason}")
        # While we wait, another process may move the database to another drive, which matters to a
        # server, or generate the secret key that our settings still lack.
        settings_may_be_outdated = way.serves or not evidence.settings.has_key
        # Let the next pass try the drives that did not answer, and connect to the database anew.
        silent_drives.forget()
        connections.close_all()
        clock.sleep(POLL_SECONDS)
        # `Peers.AWAITED` means that the node waits to join a cluster.
        if evidence.peers is Peers.AWAITED and join_grant.exists(settings.RS3GW_DATA_DIR):
            installation.restart_process()
    # Restart even after a refusal, which may rest on the outdated settings, but not on a timeout.
    if settings_may_be_outdated and verdict.action is not Action.WAIT:
        installation.restart_process()
    if verdict.action in {Action.WAIT, Action.REFUSE}:
        raise StartRefused(verdict.reason)
    return evidence, verdict


def _add_database_state(evidence: Evidence, *, is_quiet: bool) -> Evidence:
    """Add the database's state to the evidence; `is_quiet` silences the connection pool's log."""
    # The pool would log every failed attempt of a long wait.
    pool_logger = logging.getLogger("psycopg.pool")
    pool_logger.disabled = is_quiet
    try:
        return gathering.add_database(evidence)
    finally:
        pool_logger.disabled = False


def _lock_folders_if_needed(evidence: Evidence) -> bool:
    """Lock the node's folders if the command needs locks; return whether the start may go on.

    True does not always mean that locks were taken. False means that another process has locked a
    folder since the evidence was gathered, so the caller must gather the evidence again.
    """
    way, data_dir = evidence.way, evidence.data_dir
    needs_locks = way.serves or way in {StartCommand.INITIALISE, StartCommand.RESTORE}
    if not needs_locks:
        return True
    if data_dir.holder:
        # The node is running already. The verdict has allowed this command to run beside it, as
        # `init-node` may, so the command goes on without locks.
        return True
    is_restore = way is StartCommand.RESTORE
    if not is_restore:
        carrying_out.make_data_directory()
    # `is_new` means that the data directory contains no node yet. A restore then locks only the
    # drives, which the path "" asks for.
    data_dir_path = "" if is_restore and evidence.is_new else data_dir.path
    drive_paths = _drives_to_lock(evidence, is_restore=is_restore)
    purpose = f"serving at {settings.RS3GW_BIND_ADDR}" if way.serves else f"running `rs3gw {way}`"
    return folder_locks.take(data_dir_path, drive_paths, purpose, gathering.drive_seconds_max())


def _drives_to_lock(evidence: Evidence, *, is_restore: bool) -> list[str]:
    """Return the paths of the node's drives in which a lock file may be created.

    A node claims a drive by writing a *marker* file to it. A reachable drive is locked if it has a
    marker. Without a marker it is locked too, except in two cases:

    - The node knows that one of its drives belongs at this path (`is_expected`). The folder is then
      just an empty mount point.
    - The command is a restore.
    """
    _data_dir, *drives = evidence.own_folders
    paths = []
    for drive in drives:
        # `disk_of` is the name of the node in the marker.
        has_marker = drive.disk_of is not None
        must_stay_untouched = not has_marker and (drive.is_expected or is_restore)
        if drive.reach is Reach.PRESENT and not must_stay_untouched:
            paths.append(drive.path)
    return paths
