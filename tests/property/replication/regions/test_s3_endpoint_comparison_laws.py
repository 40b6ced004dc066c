"""Laws of comparing a bucket with its copy at an S3 endpoint."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from replication.regions.s3_endpoints.core import (
    Found,
    Identity,
    Listed,
    Step,
    is_lacking,
    next_step,
    own_item,
    place_of,
    shows_copy,
)

small = st.integers(0, 3)
identities = st.builds(
    Identity,
    actor=small,
    seq=small,
    hlc=small,
    version_id=st.just("null"),
    content=st.sampled_from(["a", "b"]),
    shape=st.sampled_from(["", "x"]),
)
states = st.none() | identities
shown = st.none() | st.builds(Found, identity=states, is_known=st.booleans())


@given(states, shown)
def test_outdated_copy_is_up_to_date_after_one_step(wanted, found):
    if is_lacking(wanted, found):
        assert next_step(wanted, found) in {Step.COPY, Step.DELETE}
        after = None if wanted is None else Found(identity=wanted)
        assert not is_lacking(wanted, after)


@given(identities, st.text("xyz"), st.booleans())
def test_copy_transformed_by_earlier_rule_is_not_missing(wanted, shape, is_known):
    found = Found(identity=replace(wanted, shape=shape), is_known=is_known)
    assert not is_lacking(wanted, found)


@given(st.text(), st.text(), st.text(), st.text(), identities)
def test_copy_is_recognized_as_ours_only_at_its_original_key(
    life, key, other_life, other_key, identity
):
    put = replace(identity, place=place_of(life, key))
    item = own_item(life, key, put)
    assert item is not None and (item.key, item.actor, item.seq) == (key, put.actor, put.seq)
    if (life, key) != (other_life, other_key) and "/" not in life + other_life:
        assert own_item(other_life, other_key, put) is None
    assert own_item(life, key, identity) is None
    assert own_item(life, key, None) is None


@given(small, small, st.integers(0, 9000), st.integers(0, 9000))
def test_listing_confirms_copy_only_if_etag_size_and_time_match(size, other, there_ms, here_ms):
    listed = Listed(etag="e", size_bytes=size, modified_ms=there_ms)
    is_shown = shows_copy(listed, etag="e", size_bytes=other, written_ms=here_ms)
    assert is_shown == (size == other and there_ms // 1000 >= here_ms // 1000)
    assert not shows_copy(listed, etag="f", size_bytes=size, written_ms=0)
