"""REST serializers for the answers to two questions that an operator has about the cluster.

- "What may fail?" (`MayFail`): how many more disks or nodes can be lost without losing data.
- "How much room is left?" (`RoomLeft`): how many more bytes clients can write.

The responses for the overview, the cluster's status, its protection and its disks all include both
answers, by deriving their serializers from `AnswersSerializer`.

`serializer_of` builds a serializer with all fields of a dataclass. Each keyword argument is the
help text of one field in the OpenAPI schema. The dataclasses document the fields in full.
"""

from replication.repair.core.may_fail_answer import MayFail
from replication.repair.core.room_answer import RoomLeft
from rs3gw.common.rest.api_operations import Serializer, serializer_of

# `detail`, `writes` and `unknown` hold sentences for people, and `tone` chooses the colour in which
# the answer is shown. The numbers are alternatives: `disks` = 2 and `nodes` = 1 means that either
# two disks or one node may fail. The help texts use these terms:
# - The "wanted protection" is how many disks and nodes the operator wants to be able to lose.
#   `detail` says so if the stored objects survive fewer failures ("less holds than is wanted").
# - A "write mode" (async, quorum or sync) says how many nodes must have a write before it is
#   confirmed to the client. The "region" is this cluster.
# - A "data directory" is the folder in which a node keeps its database and its own state.
MayFailSerializer = serializer_of(
    MayFail,
    detail="Whether less holds than is wanted, and which nodes fail together.",
    writes="What the write modes survive, in sentences; empty for a single node.",
    unknown="What could not be taken into account; empty if all is known.",
    tone="ok, info, warn or bad.",
    disks="So many more disks may fail without the loss of a stored object; null while that is "
    "being counted. The drives of the data directories are not among them.",
    nodes="Or so many more nodes.",
    nodes_without_losing_writes="The same for a write that was just confirmed, in the region's "
    "write mode.",
    nodes_without_refusing_writes="So many more nodes may stop while writes go on in that mode; "
    "null if they are refused already.",
    is_as_wanted="Whether the wanted protection holds; null while that is being counted.",
)
# An object is stored as several whole copies, or as the "pieces" of an erasure code. So
# `free_bytes` is what clients can still write, while `disk_free_bytes` is raw disk space.
RoomLeftSerializer = serializer_of(
    RoomLeft,
    unknown="What could not be taken into account; empty if all is known.",
    free_bytes="Size of the new objects that fit with all their copies or pieces; null without a "
    "known limit.",
    disk_free_bytes="Unused space of the disks of all nodes; null if no node has reported any.",
)


class AnswersSerializer(Serializer):
    """What may fail, and how much room is left."""

    may_fail = MayFailSerializer()
    room_left = RoomLeftSerializer()
