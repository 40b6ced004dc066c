"""Tells people before a join what it means for the objects. `rs3gw.wiring` connects the slots."""

from collections.abc import Mapping

from django.conf import settings

from cluster.core import disk_labels
from cluster.core.membership import MalformedMessage
from cluster.core.node import LABEL_DISKS, LABEL_WEIGHT
from rs3gw.common import json_codec
from rs3gw.common.environment import env
from rs3gw.common.slots import Slot

DISKS_MAX = 1000

# The sizes of this node's disks, before its first start.
disk_sizes: Slot[[], list[int]] = Slot()
# What changes if the node with this name and these labels joins; "" if nothing does.
for_node: Slot[[str, Mapping[str, str]], str] = Slot()
# The same for a node whose disks are not known.
for_any_node: Slot[[], str] = Slot()


def own_labels() -> dict[str, str]:
    """Return what a new node says about its storage; nothing if its disks cannot be measured."""
    try:
        labels = {LABEL_DISKS: disk_labels.to_label(disk_sizes()), "zone": settings.RS3GW_ZONE}
    except OSError:
        return {}
    if env.is_set("RS3GW_NODE_WEIGHT") and settings.RS3GW_NODE_WEIGHT is not None:
        labels[LABEL_WEIGHT] = f"{settings.RS3GW_NODE_WEIGHT:g}"
    return labels


def for_request(node_id: str, request: object) -> dict[str, str]:
    """Return the `notice` for the answer to a join request, if there is anything to tell."""
    if not isinstance(request, dict) or not request.get("labels"):
        return {}
    try:
        labels = json_codec.decode(dict[str, str], request["labels"])
    except ValueError:
        raise MalformedMessage("labels must map names to text.") from None
    if len(disk_labels.parse(labels.get(LABEL_DISKS, ""))) > DISKS_MAX:
        return {}
    return {"notice": text} if (text := for_node(node_id, labels)) else {}
