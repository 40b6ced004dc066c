"""Declares the HTTP endpoints with which nodes exchange bodies, and the types of their messages.

A *body* is the stored bytes of an object, named by their SHA-256. A sender first *offers* bodies,
and the receiver answers which of them it wants. Bodies travel as *spans*, which are ranges of their
bytes. A *member* is a node of the same region, and a *paired region* is another region that
replicates with this one.
"""

from typing import NotRequired, TypedDict

from cluster.rpc import MEMBERS_AND_REGIONS, Endpoint, bytes_of, json_of
from rs3gw.common.json_codec import Count

# The longest silence of a node that sends a body.
READ_TIMEOUT_SECONDS = 10.0
FRAMES_CONTENT_TYPE = "application/x-rs3gw-frames"


class OfferedBodies(TypedDict):
    """The SHA-256 and size of bodies; the receiver must keep those in `take`.

    If one batch needs several offers, `other_bytes` has the size of those before and after this.
    A member that passes on the offer of a paired region names that region in `sent_by`.
    """

    bodies: list[tuple[str, int]]
    take: NotRequired[list[str]]
    other_bytes: NotRequired[tuple[int, int]]
    sent_by: NotRequired[str]


class WantedBodies(TypedDict):
    """The bodies to send, and what is left of interrupted transfers.

    Attributes:
        missing: The ranges that are still needed of a body that comes in spans.
        full: Those of `take` that the receiver lacks, and has no room for.
        receivers: For another region: the member to which a body is to go, if not this one.
        missing_at: Like `missing`, for each of those members.
        provable: For another region: those of `wanted` for which a proof will do.
    """

    wanted: list[str]
    missing: NotRequired[dict[str, list[tuple[int, int]]]]
    full: NotRequired[list[str]]
    receivers: NotRequired[dict[str, str]]
    missing_at: NotRequired[dict[str, dict[str, list[tuple[int, int]]]]]
    provable: NotRequired[list[str]]


class BodyProof(TypedDict):
    """The SHA-256 and size of a body, and the digest of its bytes that `body_proofs` computes."""

    body: tuple[str, Count]
    proof: str


class ShownQuery(TypedDict):
    """A paired region, and the hashes of bodies that it may have shown to have."""

    region: str
    hashes: list[str]


class SpanResults(TypedDict):
    """The bodies that are complete now, and what the sender did wrong with others.

    Attributes:
        batch_results: The encoded results of the batch that the request carried, if it was applied.
    """

    stored: list[str]
    failed: dict[str, str]
    batch_results: NotRequired[str]


class HeldBodies(TypedDict):
    held: list[str]
    present: list[str]
    pieces: NotRequired[list[str]]


class BlockQuery(TypedDict):
    """The name of a file, the size of its body, and the first stripe and that after the last."""

    name: str
    body_bytes: Count
    stripes: tuple[Count, Count]
    is_background: bool


# These carry streams, so they are no `Endpoint`.
BLOB_PATH = "/_cluster/blob/"
SPANS_PATH = "/_cluster/bodies"
SPAN_RESULTS = json_of(SpanResults)
#: Answers which of the named bodies this node needs. The node also asks for all missing bodies in
#: `take`, for which it stands in for an unreachable member. After an interrupted transfer,
#: `missing` has the ranges that a body still lacks. `full` names those in `take` that do not fit.
#: A paired region is also asked for the bodies that are here, until it has shown to have them;
#: `provable` names those.
WANTED_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/wanted",
    request=json_of(OfferedBodies),
    answer=json_of(WantedBodies),
    is_frequent=True,
    scopes=MEMBERS_AND_REGIONS,
)
#: Takes up to 100 pairs of `body` and `proof`, and answers the hashes whose proof is right. A proof
#: is the hexadecimal HMAC-SHA256 of the body, with the key `rs3gw body proof SENDING-REGION`.
PROVE_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/possessed",
    request=json_of(list[BodyProof]),
    answer=json_of(list[str]),
    timeout_seconds=30.0,
    scopes=("pair",),
)
#: Answers those of the `hashes` whose bytes or proof this node has lately received from `region`.
SHOWN_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/shown",
    request=json_of(ShownQuery),
    answer=json_of(list[str]),
    timeout_seconds=5.0,
)
#: Answers, of the named bodies, those that are `present` here, and those that are `held`: on disk,
#: needed by the index, and not about to be dropped. `pieces` names their other files.
HELD_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/held",
    request=json_of(OfferedBodies),
    answer=json_of(HeldBodies),
    timeout_seconds=10.0,
)
# Up to this size a body travels in one frame, with its event or by `READ_BODY`: 1 MiB, also
# when it is encrypted.
MODEST_BYTES_MAX = 2**20 + 4096
#: Answers the body with this SHA-256 and size, of about 1 MiB at most.
READ_BODY = Endpoint(
    "POST",
    "/_cluster/blobs/read",
    request=json_of(tuple[str, int]),
    answer=bytes_of("application/octet-stream"),
    is_frequent=True,
)
#: Answers up to four blocks of a piece, with their checksums; nothing without an intact piece.
READ_PIECE = Endpoint(
    "POST",
    "/_cluster/pieces/read",
    request=json_of(BlockQuery),
    answer=bytes_of("application/octet-stream"),
    timeout_seconds=READ_TIMEOUT_SECONDS,
    is_frequent=True,
)
#: Answers the names of the files that this node has of a body, on disks that can be read.
LIST_PIECES = Endpoint(
    "POST",
    "/_cluster/pieces/list",
    request=json_of(str),
    answer=json_of(list[str]),
    timeout_seconds=5.0,
)
