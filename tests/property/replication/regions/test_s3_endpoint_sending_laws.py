"""Laws of what is sent to S3 endpoints, whose only memory is the metadata of the object itself.

Mistakes that these find: sending under a claim what no majority knows, and forgetting keys that
were sent without a claim.
"""

from hypothesis import given
from hypothesis import strategies as st

from replication.regions.s3_endpoints.core import (
    DestinationState,
    SourceIdentity,
    Step,
    next_step,
    parse_identity,
    plan_parts,
)
from rs3gw.common.allowed_addresses import refusal_reason
from rs3gw.storage.core.capabilities import Capabilities

numbers = st.integers(0, 2**63 - 1)
words = st.text("0123456789abcdef", max_size=64)
identities = st.builds(
    SourceIdentity,
    actor=numbers,
    seq=numbers,
    hlc=numbers,
    version_id=words,
    content=words,
    shape=words.map(lambda text: text[:12]),
    rule_revision=numbers,
    place=words.map(lambda text: text[:16]),
)


@given(identities)
def test_replica_identity_round_trips_through_text(identity):
    text = identity.to_text()
    assert text.isascii() and len(text) < 300
    assert parse_identity(text) == identity


@given(st.text())
def test_parsing_arbitrary_text_as_replica_identity_never_raises(text):
    found = parse_identity(text)
    assert found is None or found.hlc >= 0


@given(identities, numbers)
def test_same_version_is_never_sent_twice(identity, revision):
    again = parse_identity(identity.to_text())
    for is_known in (True, False):
        assert (
            next_step(identity, DestinationState(identity=again, is_known=is_known)) is Step.NOTHING
        )


@given(st.integers(0, 5 * 2**40), st.integers(1, 10_000), st.none() | st.integers(5 * 2**20, 2**33))
def test_multipart_plan_covers_body_contiguously_and_in_order(size_bytes, parts_max, bytes_max):
    pieces = plan_parts(size_bytes, (), Capabilities(parts_max=parts_max, part_bytes_max=bytes_max))
    assert len(pieces) <= parts_max
    if bytes_max and size_bytes <= parts_max * bytes_max:
        assert max((piece.size_bytes for piece in pieces), default=size_bytes) <= bytes_max
    end = 0
    for number, piece in enumerate(pieces, start=1):
        assert (piece.number, piece.start) == (number, end)
        assert piece.size_bytes > 0
        end += piece.size_bytes
    assert not pieces or end == size_bytes


@given(st.ip_addresses(v=4))
def test_ipv4_mapped_address_is_treated_like_ipv4(address):
    assert bool(refusal_reason(str(address), ())) == bool(refusal_reason(f"::ffff:{address}", ()))


class World:
    """Three nodes that write one key, and an endpoint that they all send it to."""

    def __init__(self):
        self.known = [set(), set(), set()]
        self.pending = [0, 0, 0]
        self.noted = set()
        self.begun = {}
        self.there = None
        self.count = 0

    def state(self, node):
        """Return the newest write that a node knows of: (identity, whether it deletes)."""
        return max(self.known[node], key=lambda write: write[0].order_key(), default=None)

    def write(self, node, is_delete, lateness):
        self.count += 1
        newest = max((write[0].hlc for write in self.known[node]), default=0)
        hlc = max(newest + 1, 100 * self.count - lateness)
        identity = SourceIdentity(
            actor=node + 1, seq=self.count, hlc=hlc, version_id="null", content=str(self.count)
        )
        self.known[node].add((identity, is_delete))
        self.pending[node] += 1

    def tell(self, node, other):
        self.known[other] |= self.known[node]

    def decide(self, node):
        """Return what a node would do now, from what it knows and what is there."""
        state = self.state(node)
        wanted = None if state is None or state[1] else state[0]
        found = None
        if self.there is not None:
            dots = {(write[0].actor, write[0].seq) for write in self.known[node]}
            is_known = (self.there.actor, self.there.seq) in dots
            found = DestinationState(identity=self.there, is_known=is_known)
        return next_step(wanted, found), wanted

    def act(self, node, decision):
        step, wanted = decision
        if step is Step.COPY:
            self.there = wanted
        if step is Step.DELETE:
            self.there = None
        if step is Step.WAIT:
            self.noted.add(node)
        self.pending[node] = 0

    def push(self, node, other):
        """Send under a claim: this node and another one, a majority, know the same first."""
        self.tell(other, node)
        self.tell(node, other)
        self.noted.discard(node)
        self.act(node, self.decide(node))

    def begin(self, node):
        """Look without a claim; others may act before this node does."""
        self.begun[node] = self.decide(node)

    def finish(self, node):
        if node in self.begun:
            self.noted.add(node)
            self.act(node, self.begun.pop(node))


nodes = st.integers(0, 2)
actions = st.one_of(
    st.tuples(st.just("write"), nodes, st.booleans(), st.integers(0, 300)),
    st.tuples(st.just("tell"), nodes, nodes),
    st.tuples(st.just("push"), nodes, nodes).filter(lambda action: action[1] != action[2]),
    st.tuples(st.just("begin"), nodes),
    st.tuples(st.just("finish"), nodes),
)


@given(st.lists(actions, max_size=40), st.permutations([0, 1, 2]))
def test_s3_endpoint_converges_to_source_state_in_any_interleaving(history, order):
    world = World()
    for name, *arguments in history:
        getattr(world, name)(*arguments)
    for node in order:
        world.finish(node)
    # Every node empties its lane and its notes, and each time a majority answers.
    for _ in range(3):
        for node in order:
            if world.pending[node] or node in world.noted:
                world.push(node, (node + 1) % 3)
    for node in range(3):
        for other in range(3):
            world.tell(node, other)
    state = world.state(0)
    assert world.there == (None if state is None or state[1] else state[0])
    assert not world.noted


@given(st.lists(actions, max_size=40))
def test_key_locks_prevent_older_write_from_replacing_newer_at_endpoint(history):
    world = World()
    newest = 0
    for name, *arguments in history:
        if name in {"begin", "finish"}:
            continue
        getattr(world, name)(*arguments)
        if world.there is not None:
            assert world.there.hlc >= newest
            newest = world.there.hlc
