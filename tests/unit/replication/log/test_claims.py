"""Claims on keys: one holder at a time, with an expiry."""

from replication.log.writes import key_claims
from replication.log.writes.key_claims import CLAIM_SECONDS, Claims


def test_claimed_key_is_not_granted_to_others():
    claims = Claims()
    assert claims.grant("b", "k", "one", 0.0)
    assert not claims.grant("b", "k", "two", 1.0)
    assert claims.grant("b", "k", "one", 1.0)
    assert claims.grant("b", "other", "two", 1.0)


def test_claim_ends_only_by_expiry_or_release_by_its_holder():
    claims = Claims()
    claims.grant("b", "k", "one", 0.0)
    claims.release("b", "k", "two")
    assert not claims.grant("b", "k", "two", CLAIM_SECONDS - 0.1)
    assert claims.grant("b", "k", "two", CLAIM_SECONDS + 0.1)
    claims.release("b", "k", "two")
    assert claims.grant("b", "k", "three", CLAIM_SECONDS + 0.2)


def test_claims_over_limit_are_refused_until_old_ones_expire(monkeypatch):
    monkeypatch.setattr(key_claims, "CLAIMS_MAX", 3)
    claims = Claims()
    assert [claims.grant("b", f"k{i}", "one", 0.0) for i in range(4)] == [True, True, True, False]
    assert claims.grant("b", "k9", "one", CLAIM_SECONDS + 1)
