"""The trace that a member of a team gets: which regions have an object, and nothing of nodes."""

from typing import Any

from replication.regions.core.arrival import ArrivalStatus
from replication.regions.sync_status import version_status
from rs3gw.common.slots import Slot
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.selectors import get_bucket

# Takes a member, a bucket's name, a key and a version ID. Raises unless they may read that version.
readable_version: Slot[[Any, str, str, str | None], Entry] = Slot()
_SENTENCES = {
    ArrivalStatus.COMPLETED: "{} has it.",
    ArrivalStatus.PENDING: "{} has not confirmed it yet.",
    ArrivalStatus.FAILED: "It could not be copied to {}. Ask an admin.",
}


def trace(user: Any, *, bucket: str, key: str, version_id: str | None) -> dict[str, Any]:
    entry = readable_version(user, bucket, key, version_id)
    arrival = version_status.replication_status(get_bucket(bucket), entry)
    if arrival is None:
        text = "No rule copies it to another region."
    elif arrival.status is ArrivalStatus.REPLICA:
        text = "It is a copy from another region."
    else:
        text = " ".join(_SENTENCES[one].format(name) for name, one in arrival.regions.items())
    return {
        "bucket": bucket,
        "key": key,
        "version_id": version_id,
        "headline": text,
        "verdict": text,
        "status": str(arrival.status) if arrival else "",
        **{name: [] for name in ("versions", "rules", "members", "regions", "events")},
    }
