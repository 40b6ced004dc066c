"""Members never decide two values, under any interleaving or message loss."""

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.core.paxos import Ballot, Vote, value_to_propose

MEMBERS = 3
MAJORITY = 2


class Member:
    """One voter, and what it ever accepted."""

    def __init__(self):
        self.vote = Vote()
        self.accepted = set()

    def promise(self, ballot):
        after = self.vote.promise(ballot)
        self.vote = after or self.vote
        return after

    def accept(self, ballot, value):
        after = self.vote.accept(ballot, value)
        if after is not None:
            self.vote = after
            self.accepted.add((ballot, value))


def propose(members, name, wanted, number):
    """Try to get a value decided; yields before each message, so that others come in between."""
    ballot, promises = Ballot(number, name), []
    for member in members:
        if (yield):
            promises.append(member.promise(ballot))
    promises = [vote for vote in promises if vote is not None]
    if len(promises) < MAJORITY:
        return
    value = value_to_propose(promises, wanted)
    for member in members:
        if (yield):
            member.accept(ballot, value)


def decided(members):
    """Return every value that a majority accepted under one ballot."""
    ballots = set().union(*(member.accepted for member in members))
    return {
        value
        for ballot, value in ballots
        if sum((ballot, value) in member.accepted for member in members) >= MAJORITY
    }


PROPOSERS = 3
turns = st.permutations([index for index in range(PROPOSERS) for _ in range(2 * MEMBERS)])
lines = st.lists(st.permutations(range(MEMBERS)), min_size=PROPOSERS, max_size=PROPOSERS)
losses = st.sets(st.integers(0, PROPOSERS * 2 * MEMBERS), max_size=4)


@settings(max_examples=500)
@given(turns, lines, losses)
def test_at_most_one_value_is_decided(turns, lines, losses):
    """Three proposals for three values, their messages in any order, some of them lost."""
    members = [Member() for _ in range(MEMBERS)]
    running = []
    for index, line in enumerate(lines):
        order = [members[place] for place in line]
        attempt = propose(order, f"node-{index}", f"value-{index}", 1)
        next(attempt)
        running.append(attempt)

    for number, index in enumerate(turns):
        with contextlib.suppress(StopIteration):
            running[index].send(number not in losses)

    assert len(decided(members)) <= 1


@given(st.permutations(range(MEMBERS)), st.integers(0, MEMBERS))
def test_later_proposal_adopts_decided_value(order, lost):
    members = [Member() for _ in range(MEMBERS)]
    _run(propose(members, "a", "first", 1), [True] * 2 * MEMBERS)
    line = [members[place] for place in order]
    reached = [place != lost for place in range(MEMBERS)]

    _run(propose(line, "b", "second", 2), reached * 2)

    assert decided(members) == {"first"}


def _run(attempt, answers):
    next(attempt)
    with contextlib.suppress(StopIteration):
        for answer in answers:
            attempt.send(answer)
