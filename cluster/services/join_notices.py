"""Produces the notice that tells an operator how the joining of a node will affect stored objects.

A region is a cluster of nodes. A new node can change the way in which the region protects its
objects, for example which erasure code it uses. So the joining node describes its storage in
*labels*, which are named texts (`own_labels`), and sends them with its join request. The node that
admits it answers with a notice (`for_request`).

The text of the notice is made in a higher layer, which this package may not import. It is reached
through slots: callbacks that `rs3gw.wiring` connects at the start. Calling a slot calls its
callback, and `Slot[[arguments], result]` gives the types.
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
    objects. The result is empty if the disks cannot be measured.
    """
    try:
        labels = {LABEL_DISKS: disk_labels.to_label(disk_sizes()), "zone": settings.RS3GW_ZONE}
    except OSError:
        return {}
    # The weight is sent only if the operator has set it to a number. None stands for `auto`.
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
