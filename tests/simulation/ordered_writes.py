"""A few quorum writes of one key, whose steps interleave by a seed, at nodes with wrong clocks.

The steps are those of `replication.log.writes.write_order`, and decide with the code of production.
Each write is a generator that yields wherever a message is on its way. Any message may be lost, and
a writer whose note is lost does not wait, as when a connection is refused.
"""

import random
from collections import defaultdict
from dataclasses import dataclass, field, replace

from replication.log.core.promises import GivenPromise, HeldPromise
from rs3gw.common import hlc
from rs3gw.common.vector_clock import EMPTY_CLOCK
from rs3gw.storage.core import siblings
from rs3gw.storage.core.siblings import Sibling, Stamp

SLOT = 1
START_SECONDS = 1000.0


@dataclass(eq=False)
class Node:
    actor: int
    skew_seconds: float
    values: tuple = ()
    log: list = field(default_factory=list)
    clock: int = 0
    acknowledged_seq: int = 0
    given: dict = field(default_factory=lambda: defaultdict(GivenPromise))
    held: dict = field(default_factory=lambda: defaultdict(HeldPromise))

    def merge(self, values):
        for value in values:
            self.clock = max(self.clock, value.stamp.hlc)
            self.values = siblings.join(self.values, value).siblings


@dataclass(eq=False)
class ClientWrite:
    """What a client did and was told; `stored` has each value that its node stored for it."""

    began_at: float
    stored: list = field(default_factory=list)
    acknowledged_at: float | None = None

    def follows(self, other):
        """Return whether the other write was acknowledged, or shown here, before this write."""
        is_later = other.acknowledged_at is not None and other.acknowledged_at < self.began_at
        first = other.stored[0].stamp
        return is_later or self.stored[0].context.covers(first.actor, first.seq)


class Region:
    """Runs the writes of one seed. Nothing renews a promise, so with long steps promises end."""

    def __init__(self, seed, *, loss, step_seconds=0.0001):
        self.rng, self.loss, self.now = random.Random(seed), loss, START_SECONDS
        self.step_seconds = step_seconds
        count = self.rng.choice((3, 5))
        self.nodes = [Node(64 * (n + 1), self.rng.uniform(-1, 1)) for n in range(count)]
        self.peers_needed = count // 2
        self.writes, self._running = [], []

    def run(self, write_count=4):
        for node in self.nodes:
            for peer in self.peers_of(node):
                list(self._ask_promise(node, peer, is_certain=True))
        while self._running or len(self.writes) < write_count:
            self.now += self.step_seconds
            is_due = not self._running or self.rng.random() < 0.03
            if len(self.writes) < write_count and is_due:
                self.writes.append(ClientWrite(self.now))
                self._running.append(self.write(self.rng.choice(self.nodes), self.writes[-1]))
            elif next(step := self.rng.choice(self._running), "end") == "end":
                self._running.remove(step)
        return self

    def lost_writes(self):
        """Return the acknowledged writes that follow the value that all nodes end with."""
        everything = Node(0, 0.0)
        everything.merge(value for node in self.nodes for value in node.log)
        final = siblings.latest(everything.values)
        [winner] = [write for write in self.writes if final in write.stored]
        return [
            write
            for write in self.writes
            if write.acknowledged_at and write is not winner and write.follows(winner)
        ]

    def peers_of(self, node):
        return self.rng.sample([one for one in self.nodes if one is not node], len(self.nodes) - 1)

    def write(self, node, write):
        has_promises = yield from self._fetch_promised(node, write.began_at)
        has_majority = not has_promises and (yield from self._fetch_from_majority(node))
        value = self.store(node, write)
        answers = yield from self.push(node, value)
        if len(answers) < self.peers_needed:
            return
        is_contested = any(answer != ("applied", None) for answer in answers.values())
        if is_contested and not has_majority:
            is_in_order = yield from self.check_order(node, value, has_promises)
            if not is_in_order:
                return
        yield from self.acknowledge(node, write, confirmed_by=answers)

    def store(self, node, write, seen=EMPTY_CLOCK):
        node.clock = hlc.tick(node.clock, int((self.now + node.skew_seconds) * 1000))
        stamp = Stamp(node.actor, len(node.log) + 1, node.clock)
        value = Sibling(stamp, siblings.causal_context(node.values).merge(seen))
        node.log.append(value)
        node.merge([value])
        write.stored.append(value)
        return value

    def push(self, node, value):
        """Send a value until a majority has it; return the outcome and rival of each answer."""
        answers = {}
        for peer in self.peers_of(node):
            if len(answers) < self.peers_needed and (yield from self._arrives()):
                outcome = siblings.join(peer.values, value).outcome
                peer.merge([value])
                answer = outcome, siblings.concurrent_winner(peer.values, value)
                if (yield from self._arrives()):
                    answers[peer] = answer
        return answers

    def check_order(self, node, value, has_promises):
        if not (yield from self._fetch_from_majority(node)):
            return False
        served = siblings.latest(node.values)
        values = [replace(one, is_latest=one is served) for one in node.values]
        for rival in siblings.overtaking_values(values, value):
            [writer] = [one for one in self.nodes if one.actor == rival.stamp.actor]
            if not has_promises or not (yield from self._ask_promise(node, writer)):
                return False
            if not node.held[writer].has_promised(writer.actor, rival.stamp.seq):
                return False
        return True

    def acknowledge(self, node, write, *, confirmed_by):
        seq = write.stored[-1].stamp.seq
        node.acknowledged_seq = max(node.acknowledged_seq, seq)
        for peer in self.peers_of(node):
            if peer not in confirmed_by and node.given[peer].until > self.now:
                if (yield from self._arrives()):
                    peer.held[node].record_note((node.actor, SLOT, seq))
                else:
                    node.given[peer].record_missed_note()
        write.acknowledged_at = self.now

    def _arrives(self):
        yield from range(self.rng.choice((1, 1, 1, 2, 40)))
        return self.rng.random() >= self.loss

    def _ask_promise(self, node, peer, *, is_certain=False):
        asked_at = self.now
        if not is_certain and not (yield from self._arrives()):
            return False
        term = peer.given[node].renew(self.now, self.rng.getrandbits(62) + 1)
        promise = {"term": term, "writers": [(peer.actor, peer.acknowledged_seq, 0)]}
        if not is_certain and not (yield from self._arrives()):
            return False
        node.held[peer].record_promise(promise, asked_at, self.now)
        return True

    def _fetch_promised(self, node, began_at):
        is_complete = True
        for peer in self.peers_of(node):
            if node.held[peer].until < began_at:
                is_complete &= yield from self._ask_promise(node, peer)
            through = max(one.missing_through(SLOT) for one in node.held[peer].writers)
            if through and (yield from self._arrives()):
                node.merge(peer.log[:through])
            elif through:
                is_complete = False
        return is_complete

    def _fetch_from_majority(self, node):
        answered = 0
        for peer in self.peers_of(node):
            if answered < self.peers_needed and (yield from self._arrives()):
                node.merge(peer.values)
                answered += 1
        yield
        return answered == self.peers_needed
