"""Says why the node or region of an alert cannot be reached, and which drive has failed."""

from cluster.core.diagnoses import NO_ANSWER_ADVICE, Cause
from cluster.services import member_failures
from cluster.services.member_failures import Failure
from replication.regions.sync_status import region_watch
from replication.repair.healing import disk_reports
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.conditions.core import declared

UNKNOWN = Failure("", "")


def drive_of(measure: str, state: AlertState) -> str:
    """Return the drive for which an alert about a failed disk fires; "" for any other alert."""
    if measure != declared.DISK_FAILED.id or not state.fires:
        return ""
    disk = disk_reports.failure_at(state.node, state.about)
    return disk.get("drive", "") if disk else ""


def failure_of(measure: str, about: str) -> Failure:
    if measure == declared.DISK_FAILED.id:
        return Failure("", "The page Disks and `rs3gw disks` say what is safe, and what to do.")
    if measure == declared.NODE_FAILED.id:
        return member_failures.read_all().get(about, Failure(Cause.NETWORK, NO_ANSWER_ADVICE))
    contact = region_watch.contacts().get(about) if measure == declared.REGION_LOST.id else None
    return Failure(contact.cause, contact.error) if contact else UNKNOWN
