"""Bucket incarnations merge identically on every node and determine the served buckets."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.bucket_names import (
    BucketGeneration,
    FamilyState,
    bucket_delete_context,
    conflict_name,
    group_into_families,
)
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import Sibling, Stamp
from tests.simulation.bucket_lives import deleted, merge_lives, visible

contexts = st.dictionaries(st.integers(1, 3), st.integers(1, 5), max_size=3).map(VectorClock)
IDS = ("1111", "2222", "3333", "4444")


def created_incarnation(index):
    return BucketGeneration(
        incarnation=IDS[index],
        name="photos",
        owner="anna" if index % 2 else "bob",
        created=Stamp(index + 1, 1, 10 * index),
    )


@st.composite
def knowledge(draw, index=0):
    """Return what some node knows of one life: its create or not, and some deletes."""
    life = (
        created_incarnation(index)
        if draw(st.booleans())
        else BucketGeneration(incarnation=IDS[index], name="photos")
    )
    for _ in range(draw(st.integers(0, 2))):
        life = deleted(life, draw(st.integers(1, 50)), draw(contexts))
    return life


@given(knowledge(), knowledge(), knowledge())
def test_bucket_incarnation_merge_is_commutative_associative_and_idempotent(a, b, c):
    assert merge_lives(a, b) == merge_lives(b, a)
    assert merge_lives(merge_lives(a, b), c) == merge_lives(a, merge_lives(b, c))
    assert merge_lives(a, a) == a


lives_of_a_name = st.tuples(*(st.none() | knowledge(index) for index in range(4))).map(
    lambda found: [life for life in found if life is not None]
)
showing_sets = st.frozensets(st.sampled_from([("photos", "anna"), ("photos", "bob")]))


@given(lives_of_a_name, showing_sets, st.randoms(use_true_random=False))
def test_served_buckets_do_not_depend_on_arrival_order(lives, showing, rng):
    shuffled = list(lives)
    rng.shuffle(shuffled)
    assert group_into_families(shuffled, showing) == group_into_families(lives, showing)


@given(lives_of_a_name, showing_sets)
def test_each_incarnation_maps_to_one_bucket_that_is_visible_if_not_deleted(lives, showing):
    found = group_into_families(lives, showing)
    created = [life for life in lives if life.created]
    named = [incarnation for family in found for incarnation in family.incarnations]
    assert sorted(named) == sorted(life.incarnation for life in created)
    for family in found:
        own = [life for life in created if life.incarnation in family.incarnations]
        is_alive = any(not life.deleted_hlc for life in own)
        is_served = family.standing != FamilyState.DELETED
        assert is_served == (is_alive or ("photos", family.owner) in showing)
        assert family.home in family.incarnations
        if is_alive:
            alive = [life.incarnation for life in own if not life.deleted_hlc]
            assert family.home == min(alive)


@given(lives_of_a_name, showing_sets)
def test_visible_buckets_have_unique_names(lives, showing):
    served = [f for f in group_into_families(lives, showing) if f.standing != FamilyState.DELETED]
    names = [family.name for family in served]
    assert len(names) == len(set(names))
    kept = [family for family in served if family.standing != FamilyState.RENAMED]
    assert len(kept) <= 1
    assert all(family.name == "photos" for family in kept)


stamps = st.builds(Stamp, st.integers(1, 3), st.integers(1, 6), st.integers(0, 9))
values = st.lists(
    st.builds(Sibling, stamps, contexts, st.booleans()),
    max_size=5,
    unique_by=lambda sibling: (sibling.stamp.actor, sibling.stamp.seq),
)


@given(values, contexts)
def test_bucket_delete_hides_only_versions_it_had_seen(siblings, seen):
    shown = visible(siblings, seen)
    unseen = [s for s in siblings if not seen.covers(s.stamp.actor, s.stamp.seq)]
    assert shown == visible(unseen, {})
    if shown is not None:
        assert shown in unseen
        assert not shown.is_tombstone


@given(st.lists(contexts, max_size=4), contexts)
def test_bucket_delete_requires_gapless_history_of_its_objects(contents, frontiers):
    complete = {1: 0, 2: 0, 3: 0, **frontiers}
    seen = bucket_delete_context(contents, complete)
    everything = VectorClock()
    for history in contents:
        everything = everything.merge(history)
    if VectorClock(complete).dominates(everything):
        assert seen == everything
    else:
        assert seen is None


def test_bucket_delete_skips_gap_check_for_writers_of_other_regions():
    assert bucket_delete_context([VectorClock({9: 4})], {1: 0}) == VectorClock({9: 4})


def test_bucket_delete_is_refused_until_overwritten_write_has_arrived():
    tombstone = Sibling(Stamp(2, 1, 20), VectorClock({1: 2}), is_tombstone=True)
    assert bucket_delete_context([tombstone.history()], {1: 1, 2: 1}) is None
    assert bucket_delete_context([tombstone.history()], {1: 2, 2: 1}) == VectorClock({1: 2, 2: 1})


def test_version_of_old_incarnation_does_not_conflict_with_new_one():
    old = Sibling(Stamp(1, 2, 90), VectorClock(), is_tombstone=True)
    new = Sibling(Stamp(2, 1, 50), VectorClock())
    assert visible([old, new], VectorClock({1: 2})) == new


def test_first_creator_wins_bucket_name_conflict():
    anna, bob = group_into_families([created_incarnation(1), created_incarnation(0)], ())
    assert (bob.name, bob.owner, bob.standing) == ("photos", "bob", FamilyState.LIVE)
    assert anna.name == conflict_name("photos", "2222")
    assert (anna.owner, anna.standing) == ("anna", FamilyState.RENAMED)


def test_loser_of_bucket_name_conflict_stays_renamed_when_name_is_reused():
    first, loser = deleted(created_incarnation(0), 15, VectorClock()), created_incarnation(1)
    anna, bob = group_into_families([first, loser, created_incarnation(2)], ())
    assert (bob.name, bob.standing) == ("photos", FamilyState.LIVE)
    assert anna.standing == FamilyState.RENAMED


def test_deleted_buckets_name_can_be_reused_by_another_owner():
    gone = deleted(created_incarnation(0), 5, VectorClock())
    anna, bob = group_into_families([gone, created_incarnation(1)], ())
    assert (anna.name, anna.standing) == ("photos", FamilyState.LIVE)
    assert bob.standing == FamilyState.DELETED


@given(lives_of_a_name, showing_sets)
def test_replica_bucket_never_takes_name_from_another_owners_bucket(lives, showing):
    def served(found):
        return {f.owner for f in found if f.name == "photos" and f.standing != "deleted"}

    bobs = [life for life in lives if life.owner == "bob"]
    annas = [replace(life, is_copy=True) for life in lives if life.owner == "anna"]
    alone = served(group_into_families(bobs, showing)) or served(
        group_into_families(annas, showing)
    )
    assert served(group_into_families(bobs + annas, showing)) == alone


def test_deleted_bucket_with_unseen_objects_is_in_delete_conflict():
    gone = deleted(created_incarnation(0), 5, VectorClock())
    (bucket,) = group_into_families([gone], {("photos", "bob")})
    assert (bucket.name, bucket.standing) == ("photos", FamilyState.DELETE_CONFLICT)
