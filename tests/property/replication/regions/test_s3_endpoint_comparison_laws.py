"""Laws of comparing a bucket with its copy at an S3 endpoint."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from replication.regions.s3_endpoints.core import (
    DestinationState,
    ListedObject,
    SourceIdentity,
    Step,
    is_copy_proven_by_listing,
    is_out_of_date,
    item_if_written_here,
    location_hash,
    next_step,
)

small = st.integers(0, 3)
identities = st.builds(
    SourceIdentity,
    actor=small,
    seq=small,
    hlc=small,
    version_id=st.just("null"),
    content=st.sampled_from(["a", "b"]),
    shape=st.sampled_from(["", "x"]),
)
states = st.none() | identities
shown = st.none() | st.builds(DestinationState, identity=states, is_known=st.booleans())


@given(states, shown)
def test_outdated_endpoint_replica_is_fixed_by_one_copy_or_delete(wanted, found):
    if is_out_of_date(wanted, found):
        assert next_step(wanted, found) in {Step.COPY, Step.DELETE}
        after = None if wanted is None else DestinationState(identity=wanted)
        assert not is_out_of_date(wanted, after)


@given(states, identities, st.booleans())
def test_kept_copy_is_neither_replaced_nor_deleted(wanted, there, is_known):
    found = DestinationState(identity=there, is_known=is_known, is_kept=True)
    assert next_step(wanted, found) not in {Step.COPY, Step.DELETE}


@given(identities, st.text("xyz"), st.booleans())
def test_copy_transformed_by_earlier_rule_is_not_missing(wanted, shape, is_known):
    found = DestinationState(identity=replace(wanted, shape=shape), is_known=is_known)
    assert not is_out_of_date(wanted, found)


@given(st.text(), st.text(), st.text(), st.text(), identities)
def test_copy_is_recognized_as_ours_only_at_its_original_key(
    life, key, other_life, other_key, identity
):
    put = replace(identity, place=location_hash(life, key))
    item = item_if_written_here(life, key, put)
    assert item is not None and (item.key, item.actor, item.seq) == (key, put.actor, put.seq)
    if (life, key) != (other_life, other_key) and "/" not in life + other_life:
        assert item_if_written_here(other_life, other_key, put) is None
    assert item_if_written_here(life, key, identity) is None
    assert item_if_written_here(life, key, None) is None


@given(small, small, st.integers(0, 9000), st.integers(0, 9000))
def test_listing_confirms_copy_only_if_etag_size_and_time_match(size, other, there_ms, here_ms):
    listed = ListedObject(etag="e", size_bytes=size, modified_ms=there_ms)
    is_shown = is_copy_proven_by_listing(listed, etag="e", size_bytes=other, written_ms=here_ms)
    assert is_shown == (size == other and there_ms // 1000 >= here_ms // 1000)
    assert not is_copy_proven_by_listing(listed, etag="f", size_bytes=size, written_ms=0)
