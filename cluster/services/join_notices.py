"""Produces the notice that tells an operator how the joining of a node will affect stored objects.

A new node can change how its region (a cluster of nodes) protects objects, for example which
erasure code the region uses. The notice comes about in two steps:

1. The joining node describes its storage in *labels*, a dictionary of strings (`own_labels`), and
   sends the labels with its join request.
2. The node that admits the new node adds the notice to its answer (`for_request`).

The code that measures the disks and words the notice is in packages that this one may not import.
So that code is called through the three slots below. A `Slot[[arguments], result]` is called like a
function, and runs the callback that `rs3gw.wiring` has connected to it at startup.
"""

from collections.abc import Mapping

from django.conf import settings

from cluster.core import disk_labels
from cluster.core.membership import MalformedMessage
from cluster.core.node import LABEL_DISKS, LABEL_WEIGHT
from rs3gw.common import json_codec
from rs3gw.common.environment import env
from rs3gw.common.slots import Slot

# A join request that lists more disks than this gets no notice. The limit bounds the work that a
# request can cause.
DISKS_MAX = 1000

# Returns the sizes of this node's disks in bytes. It works before the node's first start.
disk_sizes: Slot[[], list[int]] = Slot()
# Returns the notice for the join of a node with this name and these labels; "" if nothing changes.
for_node: Slot[[str, Mapping[str, str]], str] = Slot()
# Returns the notice for the join of a node whose disks are not known yet. The code that makes
# a join token uses it.
for_any_node: Slot[[], str] = Slot()


def own_labels() -> dict[str, str]:
    """Return the labels that describe this node's disks, zone and weight in a join request.

    A zone is a group of nodes that can fail together. The weight sets the node's share of the
    objects. If the disks cannot be measured, the result is empty, and the join gets no notice.
    """
    try:
        labels = {LABEL_DISKS: disk_labels.to_label(disk_sizes()), "zone": settings.RS3GW_ZONE}
    except OSError:
        return {}
    # Send the weight only if the operator has set a number. The setting is 1.0 if the variable is
    # not set, and None if the variable is `auto`.
    if env.is_set("RS3GW_NODE_WEIGHT") and settings.RS3GW_NODE_WEIGHT is not None:
        labels[LABEL_WEIGHT] = f"{settings.RS3GW_NODE_WEIGHT:g}"
    return labels


def for_request(node_id: str, request: object) -> dict[str, str]:
    """Return `{"notice": text}` to add to the answer to a join request, or {} without a notice.

    There is no notice if the request has no labels or too many disks, or if the join changes
    nothing.

    Args:
        node_id: The name of the joining node.
        request: The parsed JSON of the request, which has not been validated.

    Raises:
        MalformedMessage: The request's `labels` are not a mapping of texts.
    """
    if not isinstance(request, dict) or not request.get("labels"):
        return {}
    try:
        labels = json_codec.decode(dict[str, str], request["labels"])
    except ValueError:
        raise MalformedMessage("labels must map names to text.") from None
    joining_disk_sizes = disk_labels.parse(labels.get(LABEL_DISKS, ""))
    if len(joining_disk_sizes) > DISKS_MAX:
        return {}
    notice = for_node(node_id, labels)
    return {"notice": notice} if notice else {}
