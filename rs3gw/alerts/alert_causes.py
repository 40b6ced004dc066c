"""Looks up the cause of an alert: why a node or region is unreachable, or which drive has failed.

An alert rule watches a "measure", which is a condition such as `declared.NODE_FAILED`, and an
alert's `about` names the affected node, region or disk. The alert's state does not say why the
condition holds. So the code that lists alerts and the code that sends their messages add the cause
from this module.

A `Failure` has a `cause`, which is a short code such as `Cause.NETWORK`, and a `message` for
people. The parameter `measure` is the ID of a measure.
"""

from cluster.core.diagnoses import NO_ANSWER_ADVICE, Cause
from cluster.services import member_failures
from cluster.services.member_failures import Failure
from replication.regions.sync_status import region_watch
from replication.repair.healing import disk_reports
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.conditions.core import declared

# The result for an alert without a known cause: both the cause and the message are empty.
UNKNOWN = Failure(cause="", message="")


def drive_of(measure: str, state: AlertState) -> str:
    """Return the name of the failed drive if the alert is a firing disk alert, and otherwise "".

    A disk is a folder in which a node stores files, and its drive is the hardware under it. The
    result is also "" if the node has not reported that hardware.
    """
    if measure != declared.DISK_FAILED.id or not state.fires:
        return ""
    failed_disk = disk_reports.failure_at(node_id=state.node, path=state.about)
    return failed_disk.get("drive", "") if failed_disk else ""


def failure_of(measure: str, about: str) -> Failure:
    """Return the cause of an alert, and a sentence with details or advice.

    A failed disk gets only advice. A failed node without a recorded failure is put down to the
    network. A lost region gets the error of the last attempt to reach it. Any other alert gets
    `UNKNOWN`.
    """
    if measure == declared.DISK_FAILED.id:
        advice = "The page Disks and `rs3gw disks` say what is safe, and what to do."
        return Failure(cause="", message=advice)
    if measure == declared.NODE_FAILED.id:
        # A failure is recorded if TLS, a key, a clock or its version cuts a node off.
        failures_by_node = member_failures.read_all()
        return failures_by_node.get(about, Failure(cause=Cause.NETWORK, message=NO_ANSWER_ADVICE))
    if measure == declared.REGION_LOST.id:
        # There is no contact for a region that is paused or no longer paired with this one.
        last_contact = region_watch.contacts().get(about)
        if last_contact:
            return Failure(cause=last_contact.cause, message=last_contact.error)
    return UNKNOWN
