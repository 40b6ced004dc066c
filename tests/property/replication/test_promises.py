"""A reader that trusts its promise knows of every acknowledged change."""

import itertools

from hypothesis import given
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from replication.log.core.promises import (
    SETTINGS_SLOT,
    SILENCE_KEPT_SECONDS,
    GivenPromise,
    HeldPromise,
    OwnNumbers,
)

ACTOR = 256
PLACES = st.integers(0, 3)


class WriterAndReader(RuleBasedStateMachine):
    """Messages are late, out of order, or never arrive."""

    def __init__(self):
        super().__init__()
        self.own, self.given, self.held = OwnNumbers(ACTOR), GivenPromise(), HeldPromise()
        self.now, self.numbers = 1.0, itertools.count(1)
        self.answers, self.notes, self.acknowledged = [], [], []

    @rule(seconds=st.sampled_from([0.01, 0.3, 0.7]))
    def time_passes(self, seconds):
        self.now += seconds

    @rule(is_late=st.booleans())
    def reader_asks(self, is_late):
        term = self.given.renew(self.now, next(self.numbers))
        writers = [(ACTOR, self.own.newest, self.own.settings)]
        self.answers.append(({"term": term, "writers": writers}, self.now))
        if not is_late:
            self.answer_arrives(-1)

    @precondition(lambda self: self.answers)
    @rule(place=PLACES)
    def answer_arrives(self, place):
        self.held.record_promise(*self.answers.pop(place % len(self.answers)), self.now)

    @precondition(lambda self: self.answers)
    @rule(place=PLACES)
    def answer_arrives_with_that_of_a_batch(self, place):
        self.held.record_extra_promise(*self.answers.pop(place % len(self.answers)), self.now)

    @rule(slot=st.sampled_from([1, 2]))
    def note_travels_early_with_those_of_other_writes(self, slot):
        note = (ACTOR, slot, next(self.numbers))
        self.own.record(note)
        self.held.record_note(note)
        self.acknowledged.append((note, self.now))

    @rule(slot=st.sampled_from([SETTINGS_SLOT, 1, 2]))
    def client_writes(self, slot):
        note = (ACTOR, slot, next(self.numbers))
        self.own.record(note)
        if self.given.until > self.now:
            self.notes.append(note)
        else:
            self.acknowledged.append((note, self.now))

    @precondition(lambda self: self.notes)
    @rule(place=PLACES, is_lost=st.booleans())
    def note_ends(self, place, is_lost):
        note = self.notes.pop(place % len(self.notes))
        if is_lost:
            self.given.record_missed_note()
        else:
            self.held.record_note(note)
        self.acknowledged.append((note, max(self.now, self.given.until if is_lost else 0)))

    @rule()
    def test_note_arrives(self):
        self.given.has_missed_note = False

    @rule()
    def reader_restarts(self):
        self.held, self.answers = HeldPromise(), []

    @invariant()
    def reader_knows_what_was_acknowledged_within_its_promise(self):
        for (_, slot, seq), at in self.acknowledged:
            assert at >= self.held.until or self.held.writers[0].missing_through(slot) >= seq


TestPromises = WriterAndReader.TestCase


def is_up(held, now):
    return held.is_up(now, is_alive=True, wait_seconds=1.5)


def test_silent_member_is_waited_for_once():
    held, waits = HeldPromise(), []
    for now in range(10, 20):
        held.record_request(now)
        waits.append(is_up(held, now))

    assert waits == [True, True, *[False] * 8]
    assert is_up(held, 19 + SILENCE_KEPT_SECONDS)


def test_member_that_asks_but_never_answers_is_not_waited_for_again_and_again():
    held, waits = HeldPromise(), []
    for now in range(10, 20):
        held.record_request_from_member(now)
        held.record_request(now)
        waits.append(is_up(held, now))

    assert not any(waits[3:])


def test_restarted_member_is_waited_for_as_soon_as_it_asks():
    held = HeldPromise()
    held.record_request(10)
    held.record_failure(10)
    assert not is_up(held, 10.1)

    held.record_request_from_member(10.2)
    assert is_up(held, 10.2)


def test_member_with_a_new_disk_counts_from_1_again():
    held = HeldPromise()
    held.record_promise({"term": 1, "writers": [(ACTOR, 90, 80)]}, 10, 10)
    held.writers[0].applied = 90
    held.record_promise({"term": 1, "writers": [(2 * ACTOR, 2, 1)]}, 11, 11)

    assert [held.writers[0].missing_through(slot) for slot in (SETTINGS_SLOT, 7)] == [1, 2]


@given(st.lists(st.tuples(PLACES, PLACES), max_size=4), PLACES, PLACES, PLACES)
def test_all_is_here_only_if_no_slot_misses_anything(notes, unnoted, applied, in_effect):
    held = HeldPromise()
    held.record_promise({"term": 1, "writers": [(ACTOR, unnoted, 0)]}, 10, 10)
    for slot, seq in notes:
        held.record_note((ACTOR, slot, seq))
    writer = held.writers[0]
    writer.applied, writer.settings_in_effect = applied, in_effect
    assert not writer.is_all_here() or not any(map(writer.missing_through, range(4)))
    assert writer.is_all_here() or min(applied, in_effect) < 3


def test_member_may_defer_events_unless_clients_have_just_needed_some():
    held = HeldPromise()
    assert held.allow_deferral(10)
    held.awaited_until = 11
    assert [held.allow_deferral(now) for now in (10.5, 11.5)] == [False, True]


def test_answer_that_another_has_overtaken_leaves_no_silence():
    held, promise = HeldPromise(), {"term": 1, "writers": []}
    held.record_request(10)
    held.record_extra_promise(promise, 10.2, 10.3)
    held.record_promise(promise, 10, 10.4)

    assert held.silent_seconds(11) == 0
