"""Learns from an endpoint's refusals how many parts it takes, and of which sizes."""

import re
from dataclasses import replace
from typing import Any

from botocore.exceptions import ClientError

from replication.regions.s3_endpoints import write_probes
from replication.regions.s3_endpoints.core import S3_PART_BYTES_MIN, plan_parts
from replication.regions.s3_endpoints.endpoint_connection import RemoteKey
from replication.regions.s3_endpoints.errors import is_refusal, message_of
from replication.regions.s3_endpoints.outgoing import OutgoingVersion
from rs3gw.common.s3_client.error_responses import code_of, status_of

# The lowest limit that a provider documents, Scaleway's.
USUAL_PARTS_MAX = 1000
_TOO_MANY = re.compile(
    r"too ?many ?parts|(number of|more than [\d,]+|at most [\d,]+) parts", re.IGNORECASE
)


def learn_from_refusal(remote: RemoteKey, prepared: OutgoingVersion, error: ClientError) -> bool:
    """Store the limit that a refused upload has met; return whether other parts avoid it."""
    features, entry = remote.features, prepared.entry

    def is_split_anew(**limits: Any) -> bool:
        known = replace(features.known, **limits)
        return plan_parts(entry.size_bytes, entry.parts, known) != prepared.pieces

    # Another upload may have met the limit first.
    if is_split_anew():
        return True
    limits = _limits_shown_by(remote, prepared, error)
    if limits and is_split_anew(**limits):
        features.learn(**limits)
    return is_split_anew()


def _limits_shown_by(
    remote: RemoteKey, prepared: OutgoingVersion, error: ClientError
) -> dict[str, int]:
    pieces, known = prepared.pieces, remote.features.known
    sizes = [piece.size_bytes for piece in pieces] or [prepared.entry.size_bytes]
    is_completion = error.operation_name == "CompleteMultipartUpload"
    if code_of(error) == "EntityTooLarge" or status_of(error) == 413:
        # A refused completion is about the whole object.
        is_lower = not is_completion and max(sizes) > S3_PART_BYTES_MIN
        return (
            {"part_bytes_max": min(max(sizes) - 1, known.part_bytes_max or max(sizes))}
            if is_lower
            else {}
        )
    if code_of(error) == "EntityTooSmall" and len(sizes) > 1:
        return {"part_bytes_min": max(min(sizes[:-1]) + 1, known.part_bytes_min)}
    # Ceph answers 416 to a completion with too many parts.
    if not pieces or not (is_refusal(error) or status_of(error) == 416):
        return {}
    if is_completion and len(set(sizes[:-1])) > 1 and known.uneven_parts:
        remote.features.redetect(remote.bucket, known, has_parts=True)
        if not remote.features.known.uneven_parts:
            return {}
    if error.operation_name == "UploadPart":
        highest = write_probes.highest_part_number(remote.client, remote.bucket, pieces[-1].number)
        if 0 < highest < pieces[-1].number:
            return {"parts_max": highest}
    is_named = _TOO_MANY.search(f"{code_of(error)} {message_of(error)}")
    if len(pieces) > USUAL_PARTS_MAX and (is_named or is_completion):
        return {"parts_max": USUAL_PARTS_MAX}
    return {"parts_max": len(pieces) // 2} if is_named and len(pieces) > 1 else {}
