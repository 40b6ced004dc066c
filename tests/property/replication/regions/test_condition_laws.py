"""A filter as a list of conditions means what it meant before.

Caught: negation lost inside an alternative; a second prefix that replaces the first; a tag with `=`
in its name that reads back as another tag; `is not` of two conditions taken as one each.
"""

from hypothesis import given, settings
from hypothesis import strategies as st

from replication.core.filters import ObjectProperties, ReplicationFilter
from replication.regions.rules.core.filter_conditions import (
    Condition,
    Conditions,
    Subject,
    conditions_from_filter,
    filter_from_conditions,
)
from replication.regions.rules.core.rule_wording import describe_filter

short = st.sampled_from(["", "a", "b", "a/", "a/b", "x=y", "\n", " a"])
pairs = st.dictionaries(short, short, max_size=2)
sizes = st.integers(0, 4)
types = st.lists(st.sampled_from(["image/*", "text/plain", "a,b"]), max_size=2, unique=True)
flat = st.fixed_dictionaries(
    {},
    optional={
        "prefix": short,
        "tags": pairs,
        "metadata": pairs,
        "size_min": sizes,
        "size_max": sizes,
        "content_type": types,
    },
)
nested = st.recursive(
    flat,
    lambda inner: st.builds(
        lambda own, name, parts: {**own, name: parts},
        flat | st.just({}),
        st.sampled_from(["and", "or", "not"]),
        st.lists(inner, min_size=1, max_size=3),
    ),
    max_leaves=5,
)
facts = st.builds(
    ObjectProperties,
    key=short,
    tags=pairs,
    metadata=pairs,
    size_bytes=sizes,
    content_type=st.sampled_from(["image/png", "text/plain"]),
)
lines = st.one_of(
    st.builds(Condition, st.just(Subject.KEY), st.sampled_from(["a", "a/", "b"]), st.booleans()),
    st.builds(
        Condition,
        st.sampled_from([Subject.TAG, Subject.METADATA]),
        st.sampled_from(["a=", "a=b", "b=a", " a = b "]),
        st.booleans(),
    ),
    st.builds(
        Condition,
        st.sampled_from([Subject.SIZE_MIN, Subject.SIZE_MAX]),
        st.sampled_from(["1B", "2 bytes", "3 B"]),
        st.booleans(),
    ),
    st.builds(Condition, st.just(Subject.TYPE), st.just("image/*"), st.booleans()),
)


@settings(deadline=None)
@given(nested, st.lists(facts, min_size=1, max_size=8))
def test_filter_converted_to_conditions_and_back_matches_same_objects(value, objects):
    chosen = ReplicationFilter.from_json(value)
    listed = conditions_from_filter(chosen)
    describe_filter(chosen)
    if listed is None:
        return
    again = filter_from_conditions(listed)
    assert [again.accepts(one) for one in objects] == [chosen.accepts(one) for one in objects]
    assert conditions_from_filter(again) is not None


@settings(deadline=None)
@given(st.lists(lines, max_size=4), st.booleans(), st.lists(facts, min_size=1, max_size=8))
def test_condition_list_combines_conditions_with_and_or_or(items, is_any, objects):
    chosen = filter_from_conditions(Conditions(tuple(items), is_any=is_any))
    for one in objects:
        plain = [filter_from_conditions(Conditions((Condition(i.subject, i.text),))) for i in items]
        holds = [f.accepts(one) != i.is_negated for f, i in zip(plain, items, strict=True)]
        wanted = any(holds) if is_any and items else all(holds)
        assert chosen.accepts(one) == wanted
    assert conditions_from_filter(chosen) is not None
