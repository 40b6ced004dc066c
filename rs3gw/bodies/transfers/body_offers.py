"""Sends bodies to another region (cluster), after asking which of them that region needs.

A *body* is the stored bytes of an object; the type `Body` is a pair of its SHA-256 and its size.
Before replication sends a batch of *events* (changes of objects), it calls `send_bodies` for their
bodies. That function talks to the *peer*, one node of the other region:

1. It sends an *offer*, a request that lists bodies. The peer answers which bodies it wants, and
   which byte ranges it still lacks after an interrupted transfer. It may also name other nodes of
   its region as the *receivers* of some bodies.
2. For bytes that the other region stores already, the peer may ask for a *proof* that this region
   has them too. A digest is then sent in place of the body.
3. A `Push` sends the remaining bodies to each receiver.

Bodies that were just written are pushed without an offer, which saves a round trip.

Two precautions accompany these steps:

- A thread *claims* bodies in `bodies_under_way` before it sends them, so that two threads of a
  process do not send the same body to the same peer at once.
- Until the events arrive, no object at the peer refers to the bodies, so garbage collection could
  delete them. Each offer restarts their grace period, and so a long transfer repeats its offer.

The second entry point, `offer`, does only step 1, for transfers between the nodes of one region.
"""

import contextlib
import math
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial

from cluster.errors import PeerError
from cluster.rpc import call, peer_threads
from cluster.transport import PeerClient
from rs3gw.bodies import body_reads
from rs3gw.bodies.body_endpoints import (
    WANTED_BODIES,
    OfferedBodies,
    WantedBodies,
)
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers import bodies_under_way, body_proofs, transfer_runs
from rs3gw.bodies.transfers.body_transfers import CarriedBatch, Push, SentBytes
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.bodies.transfers.transfer_runs import Pacing
from rs3gw.common import clock
from rs3gw.storage.disks.body_locations import Body

# The largest number of bodies in one offer.
OFFERED_MAX = 1000
# The timeout of an offer.
OFFER_SECONDS = 30.0
# A long transfer repeats its offer at this interval. It must be shorter than the grace period of
# garbage collection, which is only a minute on a nearly full node.
RENEW_SECONDS = 20.0
# Creates the transfer of some bodies to a peer, given the peer's answer to their offer.
NewPush = Callable[[PeerClient, Sequence[Body], WantedBodies], Push]


def send_bodies(
    client: PeerClient,
    offered: Sequence[Body],
    pacing: Pacing,
    coding: StreamEncoding | None = None,
    *,
    are_new: bool = False,
    carried: CarriedBatch | None = None,
) -> SentBytes:
    """Send the bodies that a peer wants, many at once, and return how many bytes were sent.

    A single body that this region no longer has, or that the peer fails to store, causes no error
    here. The peer reports the lack later, when it is sent an event that refers to that body.

    Args:
        client: The connection to the peer.
        offered: The bodies. Small ones, which are stored in the database, are not sent from here.
        pacing: Has the bandwidth limit, and `must_end`, which says when the transfer has to stop.
        coding: How the bytes are encoded for the transfer. This is not erasure coding.
        are_new: Whether the bodies were just written. They are then sent without an offer, and only
            the bodies that the peer has not stored after that are offered.
        carried: The batch of events that refers to these bodies, to be sent along with them. If
            the peer applies the batch, the results are stored in `carried`.

    Raises:
        PeerError: The peer does not answer, or refuses a whole request.
        TransferInterrupted: The transfer had to end. The peer keeps what it has got.
    """
    # In this module, `files` are the bodies that are stored as files and not in the database.
    files, sent = _distinct_files(offered), SentBytes()
    # A single body needs no repeated offer, because it does not wait at the peer for later bodies.
    pacing = _with_repeated_offers(client, files, pacing) if len(files) > 1 else pacing
    new_push = partial(Push, coding=coding, carried=carried)
    if are_new:
        # `claimed` has the bodies that no other thread is sending to this peer.
        with bodies_under_way.claim(_claim_key(client, pacing), files) as claimed:
            # There was no offer, so there is no answer to pass.
            push = new_push(client, claimed, None)
            sent = _run_pushes([push], pacing)
        # The bodies that were not claimed, or that the peer has not stored, are offered below.
        stored = set(push.take_stored())
        files = [body for body in files if body not in stored]
    for group, bytes_before_and_after in _split_into_offers(files):
        sent = sent.plus(_offer_and_push(client, group, pacing, new_push, bytes_before_and_after))
    return sent


def _claim_key(client: PeerClient, pacing: Pacing) -> tuple[str, bool]:
    """Return the key under which `bodies_under_way` keeps two transfers from sending one body.

    Transfers with and without a bandwidth limit have different keys, so that a transfer without a
    limit never waits for a slow transfer of the same body.
    """
    has_limit = pacing.bytes_per_second() < math.inf
    return client.address, has_limit


def _with_repeated_offers(client: PeerClient, files: Sequence[Body], pacing: Pacing) -> Pacing:
    """Return a pacing that also repeats the offer of `files` every `RENEW_SECONDS`.

    The repeated offer makes the peer keep the first bodies until the last body has arrived. It is
    started from `must_end`, because a transfer calls that function regularly.
    """
    due_at = clock.monotonic() + RENEW_SECONDS

    def renew() -> None:
        nonlocal due_at
        for group, bytes_before_and_after in _split_into_offers(files):
            with contextlib.suppress(PeerError):
                _ask_for_wanted(client, group, bytes_before_and_after)
        due_at = clock.monotonic() + RENEW_SECONDS

    def must_end() -> bool:
        nonlocal due_at
        if clock.monotonic() >= due_at:
            # Start no further renewal until `renew` has finished and set the next time.
            due_at = math.inf
            # Renew in the background. The key is only the name of a pool of threads.
            thread_key = (client.address, "POST", "renew")
            peer_threads.start(thread_key, renew)
        return pacing.must_end()

    return replace(pacing, must_end=must_end)


def _split_into_offers(files: Sequence[Body]) -> list[tuple[Sequence[Body], tuple[int, int]]]:
    """Split bodies into groups that fit into one offer each.

    Each group comes with the total size of the groups before it, and that of the groups after it.
    Groups of 5, 7 and 2 bytes get (0, 9), (5, 2) and (12, 0). The peer needs these sizes to choose
    receivers that have room for the whole transfer.
    """
    groups = _split_by_count(files, OFFERED_MAX)
    totals = [sum(size_bytes for _, size_bytes in group) for group in groups]
    return [(group, (sum(totals[:i]), sum(totals[i + 1 :]))) for i, group in enumerate(groups)]


def _ask_for_wanted(
    client: PeerClient, group: Sequence[Body], bytes_before_and_after: tuple[int, int]
) -> WantedBodies:
    """Send the offer for one group from `_split_into_offers`, and return the peer's answer."""
    # `take` lists the bodies that the peer must store itself. Here it may name any receivers.
    question = OfferedBodies(bodies=list(group), take=[])
    if any(bytes_before_and_after):
        question["other_bytes"] = bytes_before_and_after
    # The timeout is long, because on a slow line the offer may queue behind bodies being sent.
    return call(client, WANTED_BODIES, question, timeout_seconds=OFFER_SECONDS)


def _offer_and_push(
    client: PeerClient,
    offered: Sequence[Body],
    pacing: Pacing,
    new_push: NewPush,
    bytes_before_and_after: tuple[int, int],
) -> SentBytes:
    """Offer one group of bodies, and send those that the peer wants.

    A body that another thread of this process is sending to the same peer is offered only after
    that transfer has ended. The loop exists only for these bodies, and retries no failed body.
    While only such bodies remain, `claim` waits a moment, so the loop does not spin.
    """
    claim_key, sent = _claim_key(client, pacing), SentBytes()
    while offered:
        # The next steps may wait for long, so give the database connection back to the pool.
        peer_threads.release_database()
        with bodies_under_way.claim(claim_key, offered) as claimed:
            if claimed:
                answer = _ask_for_wanted(client, claimed, bytes_before_and_after)
                answer = _send_proofs(client, claimed, answer, pacing)
                sent = sent.plus(
                    _run_pushes(_plan_pushes(client, claimed, answer, new_push), pacing)
                )
            elif pacing.must_end():
                raise TransferInterrupted
        done = set(claimed)
        offered = [body for body in offered if body not in done]
    return sent


def _send_proofs(
    client: PeerClient, offered: Sequence[Body], answer: WantedBodies, pacing: Pacing
) -> WantedBodies:
    """Send the proofs that the peer asks for, and return its answer without the proven bodies.

    A proof is sent for each body that the answer lists as `provable`. A partly transferred body is
    skipped, because another process may have begun that transfer after a proof had failed.
    """
    # The answer lists the missing ranges of each begun body: in `missing` for the peer itself, and
    # in `missing_at` for the other nodes of its region.
    missing_ranges_of_nodes = (answer.get("missing", {}), *answer.get("missing_at", {}).values())
    begun = {sha256 for ranges_by_hash in missing_ranges_of_nodes for sha256 in ranges_by_hash}
    provable = set(answer.get("provable", ())) - begun
    to_prove = [(sha256, size_bytes) for sha256, size_bytes in offered if sha256 in provable]
    proven = body_proofs.prove(client, to_prove, pacing.must_end)
    return {**answer, "wanted": [sha256 for sha256 in answer["wanted"] if sha256 not in proven]}


def _run_pushes(pushes: Sequence[Push], pacing: Pacing) -> SentBytes:
    """Carry out transfers side by side, and return the bytes sent; raise the first error.

    Only an error that has ended a whole transfer is raised, and not the failure of a single body.
    """
    transfer_runs.run(pushes, pacing)
    sent = SentBytes()
    for push in pushes:
        if push.error is not None:
            raise push.error
        sent = sent.plus(push.sent)
    return sent


def _plan_pushes(
    client: PeerClient, offered: Sequence[Body], answer: WantedBodies, new_push: NewPush
) -> list[Push]:
    """Return a transfer to the peer, and one to each other node that its answer names."""
    wanted, receivers = set(answer["wanted"]), answer.get("receivers", {})
    # The bodies by the ID of the node that is to get them; "" stands for the peer itself.
    bodies_by_receiver: dict[str, list[Body]] = defaultdict(list)
    for sha256, size_bytes in offered:
        if sha256 in wanted:
            bodies_by_receiver[receivers.get(sha256, "")].append((sha256, size_bytes))
    # If the peer itself is to get no bodies, this first transfer sends no request.
    pushes = [new_push(client, bodies_by_receiver.pop("", []), answer)]
    for node_id, bodies in bodies_by_receiver.items():
        # A `Push` needs the answer only for the missing ranges, so `wanted` can stay empty.
        receiver_answer = WantedBodies(
            wanted=[], missing=answer.get("missing_at", {}).get(node_id, {})
        )
        pushes.append(new_push(client.for_receiver(node_id), bodies, receiver_answer))
    return pushes


def offer(
    client: PeerClient, offered: Sequence[Body], must_take: Collection[str] = ()
) -> WantedBodies:
    """Ask a peer which of the offered bodies it wants, without sending any.

    Unlike `send_bodies`, this is used within the region, to learn where a large transfer resumes.

    Args:
        must_take: The hashes of the bodies that the peer must store itself, even if they are
            assigned to other nodes.
    """
    question = OfferedBodies(bodies=list(offered), take=sorted(must_take))
    return call(client, WANTED_BODIES, question)


def _distinct_files(offered: Sequence[Body]) -> list[Body]:
    """Return each body once, without the small bodies that are stored in the database."""
    return [
        (sha256, size_bytes)
        for sha256, size_bytes in dict(offered).items()
        if not body_reads.is_inline(size_bytes)
    ]


def _split_by_count(offered: Sequence[Body], count_max: int) -> list[Sequence[Body]]:
    """Split bodies into consecutive groups of at most `count_max`."""
    return [offered[first : first + count_max] for first in range(0, len(offered), count_max)]
