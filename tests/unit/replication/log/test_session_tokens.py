"""Session tokens: parsing them, and when a node satisfies one."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.log.writes.session_tokens import (
    WRITERS_MAX,
    MalformedToken,
    is_satisfied,
    parse_token,
)

NUMBERS = st.integers(0, 2**63 - 1)


@given(st.dictionaries(NUMBERS, NUMBERS, min_size=1, max_size=WRITERS_MAX))
def test_session_token_round_trips_through_text(changes):
    assert parse_token(",".join(f"{actor}:{seq}" for actor, seq in changes.items())) == changes


def test_session_token_keeps_highest_sequence_per_writer():
    assert parse_token("7:3,7:5, 7:4") == {7: 5}


@pytest.mark.parametrize(
    "text",
    ["", "7", "7:", ":7", "7:1;8:1", "-7:1", "7:1,", f"{2**63}:1", "٣:1", "1:1," * 400 + "1:1"],
)
def test_malformed_session_token_is_rejected(text):
    many = ",".join(f"{actor}:1" for actor in range(WRITERS_MAX + 1))
    for malformed in (text, many):
        with pytest.raises(MalformedToken):
            parse_token(malformed)


@pytest.mark.parametrize(
    ("frontiers", "expected"),
    [({}, False), ({1: 4, 2: 9}, False), ({1: 5}, False), ({1: 5, 2: 9, 3: 0}, True)],
)
def test_session_token_is_satisfied_once_its_changes_are_applied(frontiers, expected):
    assert is_satisfied({1: 5, 2: 9}, frontiers) is expected
