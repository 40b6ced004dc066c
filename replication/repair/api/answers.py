"""The REST serializers for two summaries of a region: what may fail, and how much room is left.

Several responses include both summaries, by deriving their serializer from `AnswersSerializer`.
`serializer_of` builds a serializer from the fields of a dataclass. Its keywords give the help texts
of those fields in the OpenAPI schema. A field without a keyword is included too, without a help
text.

A region is a cluster of nodes. It stores each object as whole copies or as erasure-coded pieces.
The "wanted protection" is how many disks and nodes the operator wants to be able to lose. The
"write mode" says how safely a write must be stored before it is confirmed to the client.
"""

from replication.repair.core.may_fail_answer import MayFail
from replication.repair.core.room_answer import RoomLeft
from rs3gw.common.rest.api_operations import Serializer, serializer_of

# `detail`, `writes` and `unknown` are sentences for people, and `tone` is the colour in which the
# summary is shown. `disks` and `nodes` are alternatives: that many disks may fail, or that many
# nodes. The help texts of the numbers are meant to be read in this order.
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
