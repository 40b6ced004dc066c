"""Client and handler of the request whether a paired region would accept a bucket's changes."""

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.conf import settings

from cluster.errors import PeerError
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import call
from replication.log import bucket_state
from replication.log.sending import event_transport
from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.gate import destination_buckets
from replication.regions.gate.core.bucket_admission import Refused, Source
from replication.regions.region_endpoints import PERMISSION, PermissionAnswer
from replication.regions.sending import region_routes
from replication.regions.transforms.core.event_rewriting import BucketMapping
from rs3gw.storage.models import Bucket

REASON_CHARS_MAX = 500
MIRROR_ADVICE = "Leave the bucket out of the mirror, or have the other bucket deleted there."
REFUSAL_ADVICE = (
    "Choose another destination bucket, or have it opened: by an admin there, or by a bucket "
    "policy that allows s3:ReplicateObject."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Permission:
    """A region's response about a destination bucket.

    Attributes:
        is_allowed: A bucket policy there may still refuse single keys, or deletes.
        reason: Why not and what to do, in sentences; "" if it is allowed.
        takes_access_settings: Whether the bucket there is, or will be, a copy of this one.
    """

    is_allowed: bool
    reason: str = ""
    takes_access_settings: bool = False


def request_permission(
    region: str, *, bucket: Bucket, destination_bucket: str
) -> Permission | None:
    """Return whether a bucket may be copied there; None if the region is unreachable."""
    paired = ReplicationRegion.objects.filter(name=region, kind=RegionKind.RS3GW)
    row = paired.exclude(sealed_pairing_key="").first()
    if row is None:
        return None
    passage = BucketMapping(
        settings.RS3GW_REGION, bucket.name, region, destination_bucket or bucket.name
    )
    incarnation = str(bucket.incarnation)
    rules = BucketReplicationConfig.objects.filter(region=row, bucket=bucket.name)
    is_mirrored = rules.filter(is_mirror=True).exists()
    question = {
        "is_mirrored": is_mirrored,
        "name": passage.other_bucket,
        "incarnation": passage.incarnation(incarnation),
        "owner": bucket.owner,
        "region": bucket.region,
        "same_as": [passage.incarnation(i) for i in bucket_state.other_incarnations(incarnation)],
    }
    try:
        client = event_transport.reachable_client(region_routes.region_destination(row))
        reply = call(client, PERMISSION, question)
    except PeerError:
        return None
    refusal = reply["refusal"][:REASON_CHARS_MAX]
    if refusal:
        advice = MIRROR_ADVICE if is_mirrored else REFUSAL_ADVICE
        return Permission(is_allowed=False, reason=f"{region} refuses: {refusal}. {advice}")
    return Permission(is_allowed=True, takes_access_settings=reply["is_copy"])


@serve(PERMISSION)
def handle_permission_request(caller: Caller, question: dict[str, Any]) -> PermissionAnswer:
    """Return the gate's decision about a bucket of the requesting region."""
    with reject_parse_errors():
        source = Source.from_record(str(UUID(question["incarnation"])), question)
        decision = destination_buckets.admit_source(caller.region, source)
    if isinstance(decision, Refused):
        return {"refusal": decision.reason, "is_copy": False}
    return {"refusal": "", "is_copy": decision.is_copy}
