"""Has other members prove that they have intact files of a body, before a node deletes its own.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. A member proves a file by reading it from its disk
and checking its checksums. This module has both sides of the request: `ask_targets` sends it, and
`prove` answers it.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import NotRequired, TypedDict

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle, NodeInfo
from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call, json_of
from replication.models import DropMark, HealingItem, ItemKind
from rs3gw.bodies import body_queue, body_requests
from rs3gw.bodies.body_requests import BodyInventory
from rs3gw.common import clock
from rs3gw.storage import rows
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import blobs, body_locations, body_references, body_upkeep, disk_devices
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN, SLOW_SECONDS, Wait
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

BODIES_MAX = 200
FILES_MAX = BODIES_MAX * (pieces.K_MAX + pieces.PARITY_MAX)
# A busy hard disk opens a file within this time.
SECONDS_PER_BODY = 0.2


class ProofRequest(TypedDict):
    """The names and sizes of the files that a member is to prove.

    With `only_look`, the member only checks that each file exists with the right size, because
    another node reads the files.
    """

    bodies: list[tuple[str, int]]
    only_look: NotRequired[bool]


class ProvenBodies(TypedDict):
    """The names of the files that are intact, and of those among them that the index needs."""

    intact: list[str]
    needed: list[str]


#: Reads up to 200 bodies from this node's disks. Answers those that are `intact` and not about to
#: be dropped, and which of them are `needed` by its index. A leaving node answers none. Of the
#: pieces of a body, named by their files, one on each disk counts.
PROVE_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/prove",
    request=json_of(ProofRequest),
    answer=json_of(ProvenBodies),
    timeout_seconds=10.0,
)


def ask_targets(
    targets: Mapping[Body, Collection[str]], *, reads: bool = True
) -> dict[str, BodyInventory]:
    """Ask members to prove their files, and return the answers by the member's name.

    A member that does not answer is left out.

    Args:
        targets: For each file, given as its name and size, the members that should have it.
        reads: If False, the members only check that the files exist with the right size.
    """
    answers = {}
    for node in body_requests.reachable_peers():
        if bodies := [body for body, names in targets.items() if node.node_id in names]:
            with suppress(PeerError):
                answers[node.node_id] = _ask(node, bodies, reads=reads)
    return answers


def _ask(node: NodeInfo, bodies: Sequence[Body], *, reads: bool) -> BodyInventory:
    """Send one request for proofs, with a timeout that grows with the amount to read."""
    reading_seconds = sum(SECONDS_PER_BODY + size / BYTES_PER_SECOND_MIN for _, size in bodies)
    seconds = PROVE_BODIES.timeout_seconds + reading_seconds
    request = ProofRequest(bodies=list(bodies), only_look=not reads)
    answer = call(node, PROVE_BODIES, request, timeout_seconds=seconds)
    return BodyInventory(held=frozenset(answer["needed"]), present=frozenset(answer["intact"]))


@serve(PROVE_BODIES)
def handle_proof_request(_: Caller, request: ProofRequest) -> ProvenBodies:
    """Answer a member's request for proofs; names that are not names of files are ignored."""
    asked = request["bodies"][:FILES_MAX]
    sizes = {name: size_bytes for name, size_bytes in asked if pieces.is_file_name(name)}
    return prove(sizes, reads=not request.get("only_look"))


def prove(sizes: Mapping[str, int], *, reads: bool = True) -> ProvenBodies:
    """Return which of some files of this node are intact and will stay here.

    Args:
        sizes: The expected size of each file, by its name.
        reads: If False, a file counts as intact if it exists with the right size.
    """
    is_leaving = cluster_selectors.read_fresh_snapshot().own.lifecycle == Lifecycle.LEAVING
    # The marks must be read before the disk. Otherwise a copy could count that was marked, dropped
    # and unmarked between the two reads.
    doubtful = sizes.keys() if is_leaving else doubtful_among(list(sizes))
    staying = {name: size for name, size in sizes.items() if name not in doubtful}
    intact = _intact_among(staying, _is_intact if reads else _is_in_place)
    return ProvenBodies(intact=intact, needed=list(filter(body_references.is_referenced, intact)))


def doubtful_among(names: Sequence[str]) -> set[str]:
    """Return those files that are about to be dropped here, or may be damaged."""
    marked = set(DropMark.objects.filter(sha256__in=names).values_list("sha256", flat=True))
    checks = HealingItem.objects.filter(
        sha256__in=set(map(pieces.hash_of, names)), kind=ItemKind.CHECK
    )
    suspects = set(checks.values_list("sha256", flat=True))
    return marked.union(name for name in names if pieces.hash_of(name) in suspects)


def _intact_among(sizes: Mapping[str, int], is_intact: Callable[[str, int], bool]) -> list[str]:
    """Return the names of the files that pass the test `is_intact`.

    Of several files of one body on the same device, only one is returned. After one slow read, the
    other files of that disk are left for the next request.
    """
    disks, slow, devices = dict[str, str](), set[str | None](), disk_devices.by_disk()
    for names in body_queue.batches(list(sizes)):
        disks |= body_locations.disks_of(names)
    intact = {}
    for name in (name for name in sizes if disks.get(name) not in slow):
        due_at = clock.monotonic() + SLOW_SECONDS + sizes[name] / BYTES_PER_SECOND_MIN
        if is_intact(name, sizes[name]):
            intact[pieces.hash_of(name), devices.get(disks.get(name, ""))] = name
        if clock.monotonic() >= due_at:
            slow.add(disks.get(name))
    return list(intact.values())


def _is_in_place(name: str, size_bytes: int) -> bool:
    """Return whether a file exists with this size on a working disk, without reading it."""
    with suppress(OSError, StorageError):
        has_size = body_locations.confirm(name, searches=False) == size_bytes
        return has_size and body_locations.locate(name).is_working
    return False


def _is_intact(sha256: str, size_bytes: int) -> bool:
    """Read a file, and return whether it is intact. Any damage is reported to the repair queue."""
    with suppress(OSError, StorageError):
        if body_locations.confirm(sha256, searches=False) is None:
            return rows.read_inline(sha256) is not None
        file, problem = blobs.open_checked(
            sha256, size_bytes, verify_bytes=size_bytes, wait=Wait.BRIEFLY
        )
        if file is not None:
            file.close()
            return file.folder.is_working
        if not problem and (at_endpoint := body_upkeep.verify_file(sha256)):
            if not at_endpoint.problem:
                return True
            problem = at_endpoint.problem
        if problem:
            body_queue.report_damage(sha256, size_bytes, problem)
    return False
