"""Members never refuse each other during a secret rotation."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from cluster.core.signing_secrets import (
    GRACE_MS,
    ClusterSecret,
    SecretUsage,
    advance_rotation,
    secret_usage,
    signing_secret,
)

OLD = ClusterSecret(name="old", sealed="x", signs_from_ms=1)
NEW = ClusterSecret(name="new", sealed="x", made_at_ms=5)
STEP_MS = 5_000


class Member:
    """One node: its secrets, and what it was last told of the others."""

    def __init__(self, name):
        self.name = name
        self.secrets = (OLD,)
        self.told = {}

    def hear(self, other):
        """Learn the secrets of another one, and what it says of itself."""
        names = {each.name for each in self.secrets}
        fresh = [
            replace(each, signs_from_ms=0, ends_at_ms=0)
            for each in other.secrets
            if each.name not in names
        ]
        self.secrets = (*self.secrets, *fresh)
        self.told[other.name] = secret_usage(other.secrets)

    def turn(self, others, now_ms):
        """Take the next step."""
        told = [self.told.get(name, SecretUsage()) for name in others if name != self.name]
        self.secrets = advance_rotation(self.secrets, told, now_ms)


def assert_mutual_acceptance(members, now_ms):
    for sender in members:
        for receiver in members:
            accepted = {each.name for each in receiver.secrets if each.is_accepted(now_ms)}
            assert signing_secret(sender.secrets).name in accepted


# Kills: signing when one hears of the secret, ending the old one when one signs with the new.
@given(
    st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from("abc"), st.booleans()), max_size=60)
)
def test_members_accept_each_others_signatures_throughout_rotation(talks):
    members = {name: Member(name) for name in "abc"}
    members["a"].secrets = (OLD, NEW)
    now_ms = 10
    for speaker, listener, is_turn in talks:
        members[listener].hear(members[speaker])
        if is_turn:
            members[listener].turn(members, now_ms)
        now_ms += STEP_MS
        assert_mutual_acceptance(members.values(), now_ms)

    for _ in range(4):
        for member in members.values():
            for other in members.values():
                member.hear(other)
            member.turn(members, now_ms)
            assert_mutual_acceptance(members.values(), now_ms)
    for member in members.values():
        assert signing_secret(member.secrets).name == "new"
        assert [s.name for s in member.secrets if s.is_accepted(now_ms + GRACE_MS)] == ["new"]


def test_secret_rotation_waits_for_member_that_reports_no_secrets():
    known = (OLD, NEW)
    assert advance_rotation(known, [SecretUsage("new", "old"), SecretUsage()], 10) == known
    assert signing_secret(advance_rotation(known, [SecretUsage("new", "old")], 10)) == replace(
        NEW, signs_from_ms=10
    )


def test_malformed_secret_usage_label_parses_as_empty():
    assert SecretUsage.from_label(SecretUsage("b", "a").to_label()) == SecretUsage("b", "a")
    assert SecretUsage.from_label("b") == SecretUsage.from_label("") == SecretUsage()
