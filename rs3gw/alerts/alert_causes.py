"""Looks up the cause of an alert: why a node or region is unreachable, or which drive has failed.

An alert rule watches a "measure", which is a condition such as `declared.NODE_FAILED`, and an
alert's `about` names the affected node, region or disk. The alert's state does not say why the
condition holds. So the code that lists alerts and the code that sends their messages add the cause
from this module.
"""

from cluster.core.diagnoses import NO_ANSWER_ADVICE, Cause
from cluster.services import member_failures
from cluster.services.member_failures import Failure
from replication.regions.sync_status import region_watch
from replication.repair.healing import disk_reports
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.conditions.core import declared

# The result for an alert without a known cause: both the cause and the detail are empty.
UNKNOWN = Failure("", "")


def drive_of(measure: str, state: AlertState) -> str:
    """Return the name of the failed drive if the alert is a firing disk alert, and otherwise ""."""
    if measure != declared.DISK_FAILED.id or not state.fires:
        return ""
    disk = disk_reports.failure_at(state.node, state.about)
    return disk.get("drive", "") if disk else ""


def failure_of(measure: str, about: str) -> Failure:
    """Return the cause of an alert, and a sentence with details or advice.

    A failed disk gets only advice. A failed node without a recorded failure is put down to the
    network. A lost region gets the error of the last attempt to reach it. Any other alert gets
    `UNKNOWN`.
    """
    if measure == declared.DISK_FAILED.id:
        return Failure("", "The page Disks and `rs3gw disks` say what is safe, and what to do.")
    if measure == declared.NODE_FAILED.id:
        return member_failures.read_all().get(about, Failure(Cause.NETWORK, NO_ANSWER_ADVICE))
    contact = region_watch.contacts().get(about) if measure == declared.REGION_LOST.id else None
    return Failure(contact.cause, contact.error) if contact else UNKNOWN
