"""The part of a rule's form that offers to take its bucket out of a mirror."""

from typing import Any

from django.http import HttpRequest

from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.rules import mirror_exit
from rs3gw.common.web import row_ids

FIELD = "leave_mirror"


def offer_context(request: HttpRequest, bucket: object, region_id: object) -> dict[str, Any]:
    """Return the context of `_mirror_offer.html` for the unchecked values of a form."""
    region = row_ids.find(ReplicationRegion.objects.all(), str(region_id), is_change=False)
    name = str(bucket or "").replace("\0", "")
    offer = mirror_exit.find_offer(name, region.name) if region else None
    if offer is None:
        return {}
    may_leave = request.user.has_perm(mirror_exit.PERMISSION)
    return {
        "offer": offer,
        "offer_obstacle": offer.obstacle or ("" if may_leave else mirror_exit.ADMINS_ONLY),
        "is_offer_accepted": request.POST.get(FIELD) == offer.consent,
    }


def is_accepted(request: HttpRequest, rule: BucketReplicationConfig) -> bool:
    """Return whether the offer for this rule's bucket is ticked; refuse it if it was not made."""
    context = offer_context(request, rule.bucket, rule.region_id) if FIELD in request.POST else {}
    if not context.get("is_offer_accepted"):
        return False
    if context["offer_obstacle"]:
        raise ControlError(context["offer_obstacle"])
    return True
