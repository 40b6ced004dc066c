"""Decides which changes of a whole bucket stay in their own region.

A rule copies single objects, so that a copy survives what happens to the original. So no change of
a whole bucket may delete objects in another region, or remove their protection there. A node
neither sends such changes to other regions nor accepts them from there.
A mirror sends them all the same, and its other region decides what they may do there.
"""

from collections.abc import Mapping
from typing import Any

from replication.core.events import EventKind
from replication.core.setting_table import SETTINGS, Standby

_SETTING_KINDS = frozenset({EventKind.PUT_BUCKET_SETTING, EventKind.DELETE_BUCKET_SETTING})
_DOCUMENT_KINDS = frozenset(
    {
        EventKind.PUT_BUCKET_POLICY,
        EventKind.DELETE_BUCKET_POLICY,
        EventKind.PUT_BUCKET_TAGGING,
        EventKind.DELETE_BUCKET_TAGGING,
    }
)


def is_sent_by_mirror(kind: str, payload: Mapping[str, Any]) -> bool:
    """Return whether a change is a bucket's deletion, or of a setting that a standby needs."""
    if kind not in _SETTING_KINDS:
        return kind == EventKind.DELETE_BUCKET or kind in _DOCUMENT_KINDS
    setting = SETTINGS.get(str(payload.get("name", "")))
    return setting is not None and setting.standby is not Standby.OWN


def local_only_reason(kind: str, payload: Mapping[str, Any]) -> str:
    """Return a readable reason why a change is not replicated; "" if rules may send it."""
    if kind == EventKind.DELETE_BUCKET:
        return "a bucket's deletion stays in its region"
    if kind == EventKind.PUT_OBJECT_TIER:
        return "each region has its own storage classes"
    if kind == EventKind.PUT_OBJECT_KEPT:
        return "each region marks the deleted versions that it keeps"
    if kind not in _SETTING_KINDS:
        return ""
    setting = SETTINGS.get(str(payload.get("name", "")))
    if setting is None:
        # It is from a later release. A receiver that knows it decides.
        return ""
    is_sent = setting.only_sent_value and payload.get("text") == setting.only_sent_value
    return "" if is_sent else setting.why_local
