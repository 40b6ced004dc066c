"""Asks each drive of this node for its SMART health, so that operators can be warned of a failure.

The background task `check_disks` calls `check_due` every few seconds. That runs `smartctl` for each
drive at most once an hour, and stores the drive's warning in the node's list of disks. A *disk* is
a storage folder of the node, and a `Drive` is the hardware beneath it.

A SMART query can keep a drive from falling asleep, and some USB bridges wake a sleeping drive even
though `--nocheck=standby` forbids that. So after its first query, a drive is queried only just
after it has read or written anyway.
"""

import json
import logging
import math
import os
import shutil
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial

from django.conf import settings

from rs3gw.common import clock, process_state
from rs3gw.storage.core import smart_reports
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks import block_devices, disk_list
from rs3gw.storage.disks.disk_threads import Call, threads_of

logger = logging.getLogger(__name__)
# The shortest time in seconds between two queries of the same drive.
INTERVAL_SECONDS = 3600.0
# For how many seconds smartctl may run.
TIMEOUT_SECONDS = 30.0
# The value of the setting `RS3GW_SMARTCTL` that turns the queries off.
OFF = "off"


@dataclass(slots=True)
class _Check:
    """The state of the SMART queries of one drive.

    Attributes:
        asked_at: When the last query began, by `clock.monotonic`.
        call: The query that is running, or whose result was not stored yet.
        request_counts: The kernel's counts of the drive's reads and writes, as `_is_due` last saw
            them. A change between two calls of `_is_due` shows that the drive is awake. The value
            is None from the start of a query until `INTERVAL_SECONDS` have passed.
    """

    asked_at: float = -math.inf
    call: Call[str | None] | None = None
    request_counts: tuple[str, ...] | None = None


# The state of each drive, by `Drive.key`. A forked process lacks the threads that run the queries,
# so it starts without any state.
_checks: dict[str, _Check] = process_state.resettable({})
os.register_at_fork(after_in_child=_checks.clear)


def check_due(disks: Iterable[Disk]) -> None:
    """Store the results of finished queries, and start the queries that are due, without waiting.

    If the queries are turned off, all stored warnings are removed.
    """
    if settings.RS3GW_SMARTCTL == OFF:
        for disk in disks:
            for drive in disk.drives:
                _store_warning(drive, warning="")
        return
    # Skip failed disks: the device name of such a disk may belong to another drive by now.
    # Several disks may be on the same drive, which is queried only once.
    drives = {drive.key: drive for disk in disks if disk.is_working for drive in disk.drives}
    for key, drive in drives.items():
        check = _checks.setdefault(key, _Check())
        if check.call is None and _is_due(check, drive):
            # Each drive has its own pool of threads, so a query that hangs delays no other drive.
            call = threads_of(f"smart {key}").submit(partial(_query_warning, drive))
            _checks[key] = _Check(asked_at=clock.monotonic(), call=call)
        elif check.call is not None and check.call.is_done:
            call, check.call = check.call, None
            _store_warning(drive, call.result())


def _is_due(check: _Check, drive: Drive) -> bool:
    """Return whether to query a drive now.

    The first query is due at once. A later query is due when `INTERVAL_SECONDS` have passed, and
    the drive has read or written since the previous call. To detect that, this function updates
    `check.request_counts`.
    """
    if clock.monotonic() - check.asked_at < INTERVAL_SECONDS:
        return False
    counts_before = check.request_counts
    check.request_counts = block_devices.request_counts(drive)
    was_never_asked = check.asked_at == -math.inf
    is_awake = counts_before is not None and counts_before != check.request_counts
    return was_never_asked or is_awake


def _query_warning(drive: Drive) -> str | None:
    """Run smartctl, and return the drive's warning, or "" for a healthy drive.

    Return None if there is no verdict: smartctl is missing or lacks permission, or the drive sleeps
    or has no SMART.
    """
    name = settings.RS3GW_SMARTCTL
    # An ordinary user's PATH often lacks /usr/sbin, where smartctl is installed.
    program = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    if not program:
        return None
    try:
        # smartctl also exits with an error if it reports a failing drive, so only read its output.
        answer = subprocess.run(  # noqa: S603
            [program, "--json", "--nocheck=standby", "--health", "--attributes", drive.device],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        return smart_reports.warning_in(json.loads(answer.stdout))
    except (OSError, ValueError, subprocess.TimeoutExpired) as error:
        logger.info("%s gave no report on %s: %s", program, drive.device, error)
        return None


def _store_warning(drive: Drive, warning: str | None) -> None:
    """Save a drive's warning in every disk on that drive, and log the warning if it is new.

    `warning` is "" to clear the stored warning, and None (no verdict) to leave it as it is.
    """
    if warning is None or warning == drive.warning:
        return

    def with_warning(disk: Disk) -> Disk:
        drives = (
            replace(listed, warning=warning) if listed.key == drive.key else listed
            for listed in disk.drives
        )
        return replace(disk, drives=tuple(drives))

    disk_list.update(lambda disks: map(with_warning, disks))
    if warning:
        logger.warning("the drive %s may fail soon: %s", drive.describe(), warning)
