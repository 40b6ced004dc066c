"""Decides which changes of a whole bucket stay in their own region.

A rule copies single objects, so that a copy survives what happens to the original. So no change of
a whole bucket may delete objects in another region, or remove their protection there. A node
neither sends such changes to other regions nor accepts them: nodes of earlier releases still send
them.
"""

from collections.abc import Mapping
from typing import Any

from replication.core.events import EventKind

_SETTING_KINDS = frozenset({EventKind.PUT_BUCKET_SETTING, EventKind.DELETE_BUCKET_SETTING})
_SETTINGS = {
    # These rules delete objects.
    "lifecycle": "a bucket's lifecycle rules stay in their region",
    # This setting protects a region from the deletes of others.
    "delete_guard": "each region sets its own safety limit for deletes",
    # No other region may end this protection.
    "history": "each region sets how long it keeps history",
    # Each region has disks of its own.
    "quota": "each region sets its own quotas",
    # This setting names another bucket of the region.
    "logging": "access logs are set up in each region",
    # This setting names targets of the region.
    "notification": "notifications are set up in each region",
    # This setting describes the rules, which lead elsewhere in another region.
    "replication": "a bucket's replication document stays in the region of its rules",
}


def why_it_stays(kind: str, payload: Mapping[str, Any]) -> str:
    """Return why a change stays in its region, for people; "" if rules may send it."""
    if kind == EventKind.DELETE_BUCKET:
        return "a bucket's deletion stays in its region"
    if kind == EventKind.PUT_OBJECT_TIER:
        return "each region has its own storage classes"
    if kind not in _SETTING_KINDS:
        return ""
    name = str(payload.get("name", ""))
    if name == "versioning" and payload.get("text") != "Enabled":
        return "versioning is suspended only in the region where that was requested"
    return _SETTINGS.get(name, "")
