"""Filters match a reference implementation and round-trip through JSON."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.core.filters import DEPTH_MAX, ObjectProperties, ReplicationFilter
from replication.regions.rules.core.filter_overlap import may_match

names = st.sampled_from(["tier", "replicate", "a"])
values = st.sampled_from(["premium", "true", ""])
keys = st.text("ab/", max_size=4)
tag_sets = st.dictionaries(names, values, max_size=3)
sizes = st.integers(0, 5)
types = st.sampled_from(["image/png", "image/jpeg", "text/plain", "text/plain; charset=utf-8"])
facts = st.builds(
    ObjectProperties,
    key=keys,
    tags=tag_sets,
    size_bytes=sizes,
    content_type=types,
    metadata=tag_sets,
)
single = st.one_of(
    keys.map(ReplicationFilter.prefix),
    tag_sets.map(lambda tags: ReplicationFilter.tags(tags.items())),
    tag_sets.map(lambda pairs: ReplicationFilter.metadata(pairs.items())),
    st.builds(ReplicationFilter.size, sizes, st.none() | sizes),
    st.lists(st.sampled_from(["image/*", "text/plain", "*"]), min_size=1, max_size=2).map(
        lambda patterns: ReplicationFilter.content_type(*patterns)
    ),
)
filters = st.recursive(
    single,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3).map(ReplicationFilter.and_),
        st.lists(inner, min_size=1, max_size=3).map(ReplicationFilter.or_),
        inner.map(ReplicationFilter.not_),
    ),
    max_leaves=6,
)


def reference_accepts(stored, known):
    """Judge the stored form of a filter, word by word: the slow and simple second version."""
    verdicts = []
    for word, wanted in stored.items():
        if word == "prefix":
            verdicts.append(known.key[: len(wanted)] == wanted)
        elif word == "tags":
            verdicts += [pair in known.tags.items() for pair in wanted.items()]
        elif word == "metadata":
            verdicts += [pair in known.metadata.items() for pair in wanted.items()]
        elif word == "size_min":
            verdicts.append(known.size_bytes >= wanted)
        elif word == "size_max":
            verdicts.append(known.size_bytes <= wanted)
        elif word == "content_type":
            plain = known.content_type.split(";")[0]
            verdicts.append(any(p in ("*", plain, plain.split("/")[0] + "/*") for p in wanted))
        elif word == "and":
            verdicts += [reference_accepts(part, known) for part in wanted]
        elif word == "or":
            verdicts.append(any(reference_accepts(part, known) for part in wanted))
        elif word == "not":
            verdicts += [not reference_accepts(part, known) for part in wanted]
    return all(verdicts)


@given(filters, facts)
def test_filter_matches_reference_implementation(wanted, known):
    """Finds: a condition forgotten, `or` taken for `and`, a bound that is off by one."""
    assert wanted.accepts(known) == reference_accepts(wanted.to_json(), known)


@given(filters, facts)
def test_filter_round_trips_through_json(wanted, known):
    again = ReplicationFilter.from_json(wanted.to_json())
    assert again.accepts(known) == wanted.accepts(known)
    assert again.to_json() == wanted.to_json()


@given(filters, facts)
def test_every_filter_mismatch_has_a_reason(wanted, known):
    assert bool(wanted.mismatch(known)) != wanted.accepts(known)


@given(filters, facts)
def test_every_matching_key_starts_with_fixed_prefix(wanted, known):
    assert not wanted.accepts(known) or known.key.startswith(wanted.fixed_prefix())


@given(filters, facts, tag_sets)
def test_filter_without_tag_conditions_ignores_tags(wanted, known, tags):
    if not wanted.depends_on_tags():
        other = ObjectProperties(
            **{n: getattr(known, n) for n in ObjectProperties.__slots__} | {"tags": tags}
        )
        assert wanted.accepts(other) == wanted.accepts(known)


@given(facts)
def test_empty_filter_matches_everything(known):
    assert ReplicationFilter().accepts(known)
    assert ReplicationFilter().to_json() == {}


def nested(depth):
    return {"and": [nested(depth - 1)]} if depth else {"prefix": "a"}


@pytest.mark.parametrize(
    "value",
    [
        {"suffix": "x"},
        {"prefix": 3},
        {"tags": ["a"]},
        {"and": "a"},
        {"or": []},
        {"size_min": -1},
        {"size_max": True},
        {"content_type": "image/*"},
        {"not": [{"prefix": 3}]},
        nested(DEPTH_MAX + 1),
        [],
    ],
)
def test_invalid_filter_is_rejected(value):
    with pytest.raises(ValueError, match=r"\w"):
        ReplicationFilter.from_json(value)


@given(st.lists(filters, max_size=4), facts)
def test_filters_that_an_object_tells_apart_are_never_called_impossible(some, known):
    matching = [one for one in some if one.accepts(known)]
    assert may_match(*matching, unless=[one for one in some if one not in matching])
