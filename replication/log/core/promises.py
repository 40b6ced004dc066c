"""Promises between members, by which a node knows which acknowledged changes it may lack.

A writer promises a reader: until a time, I send you a note of each change before I acknowledge it.
With the promise come the writer's newest numbers, which cover everything before it. A writer whose
note is not confirmed waits until its promise has ended. Each side counts on its own monotonic
clock, the reader from its request and the writer from its response, so the reader's ends first.

The records are C structures, because the processes of a node keep them in shared memory.
"""

import math
import zlib
from collections.abc import Iterable, Sequence
from ctypes import Structure, c_bool, c_double, c_int64
from typing import TypedDict

PROMISE_SECONDS = 0.7
RENEW_SECONDS = 0.4
# A member that was silent is waited for again if nobody has asked it for this long.
SILENCE_KEPT_SECONDS = 3.0
# During a stream of writes, a member that no answer waits for gets them so much later.
DEFER_SECONDS_MIN, DEFER_SECONDS_MAX = 0.04, 0.4
SHARDS_MAX = 4
# Keys and buckets that share a slot cause a needless request, never a wrong answer.
SLOTS = 2048
SETTINGS_SLOT = 0
# Writer id, slot, and the number of the change.
Note = tuple[int, int, int]


class Promise(TypedDict):
    """A writer's response to a reader.

    Attributes:
        term: Stays the same while no note is left out; 0 if nothing is promised.
        writers: Each writer id, with the numbers of its newest change and its newest setting.
    """

    term: int
    writers: list[tuple[int, int, int]]


def slot_of(bucket: str, key: str = "") -> int:
    """Return the slot of a key, or without a key that of all objects of a bucket."""
    return 1 + zlib.crc32(f"{bucket}/{key}".encode(errors="replace")) % (SLOTS - 1)


def newest_notes(notes: Iterable[Note]) -> list[Note]:
    """Return one note for each writer and slot."""
    return list({note[:2]: note for note in sorted(notes)}.values())


class OwnNumbers(Structure):
    """The newest acknowledged change and setting of one shard of this node's log."""

    _fields_ = (("actor", c_int64), ("newest", c_int64), ("settings", c_int64))
    actor: int
    newest: int
    settings: int

    def record(self, note: Note) -> None:
        actor, slot, seq = note
        if actor != self.actor:
            self.actor, self.newest, self.settings = actor, 0, 0
        self.newest = max(self.newest, seq)
        if slot == SETTINGS_SLOT:
            self.settings = max(self.settings, seq)


class GivenPromise(Structure):
    """What this node has promised a member.

    Attributes:
        has_missed_note: It gets no promise until a note reaches it again. Otherwise a member that
            can ask but cannot be reached would delay every write.
    """

    _fields_ = (("term", c_int64), ("until", c_double), ("has_missed_note", c_bool))
    term: int
    until: float
    has_missed_note: bool

    def renew(self, now: float, new_term: int) -> int:
        """Return the term of the promise, or 0 if the member gets none."""
        if self.has_missed_note:
            return 0
        if not self.term or now >= self.until:
            self.term = new_term
        self.until = now + PROMISE_SECONDS
        return self.term

    def record_missed_note(self) -> None:
        self.term, self.has_missed_note = 0, True


class KnownWriter(Structure):
    """What this node has heard of one shard of a member's log.

    Attributes:
        unnoted: Changes up to this number came without notes, so they may concern any key.
        noted: The number of the newest noted change of any slot.
        applied: A number up to which all changes are stored here.
        settings_in_effect: A number up to which requests see all settings, also in their caches.
        slots: The number of the newest noted change of each slot.
    """

    _fields_ = (
        ("actor", c_int64),
        ("unnoted", c_int64),
        ("noted", c_int64),
        ("applied", c_int64),
        ("settings_in_effect", c_int64),
        ("slots", c_int64 * SLOTS),
    )
    actor: int
    unnoted: int
    noted: int
    applied: int
    settings_in_effect: int
    slots: list[int]

    def is_all_here(self) -> bool:
        """Return whether nothing is missing in any slot."""
        has_objects = max(self.noted, self.unnoted) <= self.applied
        return has_objects and not self.missing_through(SETTINGS_SLOT)

    def missing_through(self, slot: int) -> int:
        """Return the number up to which changes of a slot may be missing here; 0 if none are."""
        noted = self.slots[slot]
        if slot == SETTINGS_SLOT:
            return noted if noted > self.settings_in_effect else 0
        newest = max(noted, self.unnoted)
        return newest if newest > self.applied else 0


class HeldPromise(Structure):
    """What a member has promised this node, and whether it answers.

    Attributes:
        until: `writers` cover every change that the member has acknowledged before this time.
        asked_at: When the member was last asked.
        silent_since: When the oldest unanswered request was sent; 0 if there is none.
        heard_at: When it last answered or asked.
        was_retried: Its silence was forgotten once because it asked, and it has not answered since.
        deferred_until: Its next events may not come before this time.
        awaited_until: It must not defer events until then, because clients here have needed some.
    """

    _fields_ = (
        ("term", c_int64),
        ("until", c_double),
        ("asked_at", c_double),
        ("silent_since", c_double),
        ("heard_at", c_double),
        ("deferred_until", c_double),
        ("awaited_until", c_double),
        ("was_retried", c_bool),
        ("writers", KnownWriter * SHARDS_MAX),
    )
    term: int
    until: float
    asked_at: float
    silent_since: float
    heard_at: float
    deferred_until: float
    awaited_until: float
    was_retried: bool
    writers: Sequence[KnownWriter]

    def record_request(self, now: float) -> None:
        if not self.silent_seconds(now):
            self.silent_since = now
        self.asked_at = now

    def record_failure(self, asked_at: float) -> None:
        """Stop waiting for a member that has refused a request or its connection."""
        if asked_at >= self.heard_at:
            self.silent_since = -math.inf

    def record_promise(self, promise: Promise, asked_at: float, now: float) -> None:
        for actor, newest, settings in promise["writers"]:
            self.record_note((actor, SETTINGS_SLOT, settings))
            if not promise["term"] or promise["term"] != self.term:
                writer = self.writers[actor % SHARDS_MAX]
                writer.unnoted = max(writer.unnoted, newest)
        self.term = promise["term"]
        # Readers take no lock, so the time is set after the numbers that it vouches for.
        self.until = max(self.until, asked_at + (PROMISE_SECONDS if self.term else 0.0))
        is_newer_open = self.silent_since and self.asked_at > asked_at
        self.silent_since = self.asked_at if is_newer_open else 0.0
        self.heard_at, self.was_retried = now, False

    def record_extra_promise(self, promise: Promise, asked_at: float, now: float) -> None:
        """Record a promise that came with another answer, unless a newer one was asked for.

        Its request was not recorded: that may wait for a disk, which is no silence.
        """
        if asked_at > self.asked_at:
            self.asked_at = asked_at
            self.record_promise(promise, asked_at, now)

    def has_promised(self, actor: int, seq: int) -> bool:
        """Return whether the member's promise covers the change with this writer and number.

        If so, the member cannot have acknowledged the change to a client without sending a note of
        it. The result holds up to the time of the member's last promise, whatever the clocks do:
        after the member has left out a note, its next promise has a new term, which raises
        `unnoted`.
        """
        writer = self.writers[actor % SHARDS_MAX]
        return writer.actor == actor and seq > writer.unnoted

    def allow_deferral(self, now: float) -> bool:
        """Return whether the member may collect its next events for up to `DEFER_SECONDS_MAX`."""
        is_allowed = now >= self.awaited_until
        self.deferred_until = now + DEFER_SECONDS_MAX if is_allowed else 0.0
        return is_allowed

    def record_note(self, note: Note) -> None:
        actor, slot, seq = note
        writer = self.writers[actor % SHARDS_MAX]
        if writer.actor != actor:
            # The member has a new disk or was restored, and counts from 1 again.
            self.term, self.until = 0, 0.0
            writer.unnoted = writer.noted = writer.applied = writer.settings_in_effect = 0
            writer.actor, writer.slots[:] = actor, [0] * SLOTS
        writer.noted = max(writer.noted, seq)
        writer.slots[slot % SLOTS] = max(writer.slots[slot % SLOTS], seq)

    def record_request_from_member(self, now: float) -> None:
        """Wait for a silent member again, since it has clients; once, in case it stays silent."""
        if not self.was_retried:
            self.heard_at = now
            if self.silent_seconds(now) > RENEW_SECONDS:
                self.silent_since, self.was_retried = 0.0, True

    def silent_seconds(self, now: float) -> float:
        is_known = self.silent_since and now - self.asked_at < SILENCE_KEPT_SECONDS
        return now - self.silent_since if is_known else 0.0

    def is_up(self, now: float, *, is_alive: bool, wait_seconds: float) -> bool:
        """Return whether to wait for the member; `is_alive` is the failure detector's verdict."""
        is_heard = is_alive or now - self.heard_at < SILENCE_KEPT_SECONDS
        return is_heard and self.silent_seconds(now) < wait_seconds
