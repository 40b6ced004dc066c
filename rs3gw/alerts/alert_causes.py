"""Says why the node or region of an alert cannot be reached."""

from cluster.core.diagnoses import NO_ANSWER_ADVICE, Cause
from cluster.services import member_failures
from cluster.services.member_failures import Failure
from replication.regions.sync_status import region_watch
from rs3gw.conditions.core import declared

UNKNOWN = Failure("", "")


def failure_of(measure: str, about: str) -> Failure:
    if measure == declared.NODE_FAILED.id:
        return member_failures.read_all().get(about, Failure(Cause.NETWORK, NO_ANSWER_ADVICE))
    contact = region_watch.contacts().get(about) if measure == declared.REGION_LOST.id else None
    return Failure(contact.cause, contact.error) if contact else UNKNOWN
