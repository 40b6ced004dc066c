"""Tokens survive being copied, and no moment of a rotation shuts a region out."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.regions.core.pairing_tokens import BadToken, PairingKeys, PairingToken

texts = st.text(min_size=1, max_size=20)
moments = st.integers(0, 200)


@given(texts, texts, texts, texts)
def test_pairing_token_round_trips_through_text(invite_id, secret, region, endpoint):
    token = PairingToken(invite_id=invite_id, secret=secret, region=region, endpoint=endpoint)
    assert PairingToken.from_text(f"  {token.to_text()}\n") == token


@given(st.text(max_size=60))
def test_malformed_pairing_token_is_rejected(text):
    with pytest.raises(BadToken):
        PairingToken.from_text(text)


@given(moments, moments)
def test_signing_key_is_accepted_throughout_rotation(here_ms, there_ms):
    """Finds: a side that signs with a key before it is accepted, or after it is not."""
    rotated = PairingKeys("old").rotated("new", 0, 100)
    assert rotated.signing(here_ms) in rotated.accepted(there_ms)
    assert PairingKeys("old").signing(here_ms) in rotated.accepted(there_ms)


def test_second_rotation_retires_oldest_key():
    twice = PairingKeys("old").rotated("new", 0, 100).rotated("newest", 200, 100)
    assert set(twice.accepted(200)) == {"new", "newest"}
