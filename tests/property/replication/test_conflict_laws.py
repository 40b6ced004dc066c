"""Every node chooses the same of concurrent writes, by every strategy.

Three nodes write one key; each replica hears of all writes in its own order, some of them twice.
The second version of each strategy is written from its definition and looks at nothing but the
list of all writes. A resolver that prefers what was written on the node that asks must be caught.
"""

import random

import pytest
from hypothesis import find, given, settings
from hypothesis import strategies as st

from rs3gw.storage.core.conflict_preferences import BadRule, Candidate, parse_rule, preferred_index
from rs3gw.storage.core.conflict_winner import (
    BadStrategy,
    ConflictResolution,
    Labels,
    Strategy,
    decide,
    make_strategy,
    merge_labels,
    parse_strategy,
)
from rs3gw.storage.core.resolver_check import find_resolver_defect
from rs3gw.storage.core.siblings import Sibling, Stamp, causal_context, conflicting_values, join

RULES = ["newest", "oldest", "largest; oldest", "smallest", "region b, a", "type image/*, text/a"]
RULES += ["greatest metadata version", "least metadata version; region c"]
NAMES = {1: "a", 2: "b", 3: "c"}


def candidate(stamp, number):
    """Return what is known of a write; the digits of one number are quicker to draw than many."""
    number, digits = divmod(number, 3**5)
    kind, size, version, x, y = (digits // 3**place % 3 for place in range(5))
    is_delete = number == 0
    tags = {name: str(digit) for name, digit in (("x", x), ("y", y)) if digit}
    return Candidate(
        order=stamp.order_key(),
        is_delete=is_delete,
        size_bytes=0 if is_delete else size,
        content_type=["", "text/a", "image/png"][kind],
        region=NAMES[stamp.actor],
        node=NAMES[stamp.actor],
        metadata={"version": ["", "9", "10"][version]} if x != y else {},
        tags=tags,
    )


@st.composite
def histories(draw):
    """Return writes of three nodes to one key; each saw what some earlier ones left."""
    held = dict.fromkeys(NAMES, ())
    writes = []
    for _ in range(draw(st.integers(1, 6))):
        actor = draw(st.sampled_from(sorted(NAMES)))
        for index in draw(st.sets(st.integers(0, 5), max_size=2)):
            if index < len(writes):
                held[actor] = join(held[actor], writes[index]).siblings
        seq = 1 + sum(w.stamp.actor == actor for w in writes)
        stamp = Stamp(actor, seq, draw(st.integers(0, 5)))
        value = candidate(stamp, draw(st.integers(0, 4 * 3**5 - 1)))
        is_delete = value.is_delete
        write = Sibling(stamp, causal_context(held[actor]), is_delete, payload=value)
        held[actor] = join(held[actor], write).siblings
        writes.append(write)
    return writes


def joined_siblings(writes, rng):
    """Return what a node holds that heard of all writes, in any order and some twice."""
    delivered = writes + rng.choices(writes, k=2)
    rng.shuffle(delivered)
    state = ()
    for write in delivered:
        state = join(state, write).siblings
    state = list(state)
    rng.shuffle(state)
    return state


def describe(siblings):
    return [sibling.payload for sibling in siblings]


def most_tags(candidates):
    return max(range(len(candidates)), key=lambda i: (len(candidates[i].tags), candidates[i].order))


def chosen(writes, strategy, rng, resolver=most_tags):
    state = joined_siblings(writes, rng)
    return decide(strategy.to_text(), state, describe, lambda *_: resolver).winner


STRATEGIES = [
    *(Strategy(kind=kind) for kind in ConflictResolution if kind != ConflictResolution.CUSTOM),
    *(make_strategy("custom", rule) for rule in RULES),
    Strategy(kind=ConflictResolution.CUSTOM, resolver="shop.most_tags", version="1"),
]


@settings(max_examples=150)
@given(histories(), st.randoms(use_true_random=False))
def test_all_replicas_choose_the_same_winner(writes, rng: random.Random):
    for strategy in STRATEGIES:
        assert len({chosen(writes, strategy, rng).stamp for _ in range(2)}) == 1, strategy


def unseen(writes):
    """Return the writes that nobody followed, from the definition."""
    return [
        w for w in writes if not any(o.context.covers(w.stamp.actor, w.stamp.seq) for o in writes)
    ]


def reference_last(writes):
    best = None
    for write in unseen(writes):
        if best is None or write.stamp.order_key() > best.stamp.order_key():
            best = write
    return best


def reference_first(writes):
    ordered = sorted(unseen(writes), key=lambda w: w.stamp.order_key())
    objects = [w for w in ordered if not w.is_tombstone]
    return (objects or ordered)[0]


@settings(max_examples=150)
@given(histories(), st.randoms(use_true_random=False))
def test_strategies_match_reference_implementations(writes, rng: random.Random):
    for kind, dumb in (
        (ConflictResolution.LAST_WRITE_WINS, reference_last),
        (ConflictResolution.FIRST_WRITE_WINS, reference_first),
        (ConflictResolution.VECTOR_CLOCK_MERGE, reference_last),
    ):
        assert chosen(writes, Strategy(kind=kind), rng).stamp == dumb(writes).stamp


def labels_of(writes):
    return [
        Labels(order=w.payload.order, metadata=w.payload.metadata, tags=w.payload.tags)
        for w in writes
    ]


@settings(max_examples=100)
@given(histories(), st.randoms(use_true_random=False))
def test_merged_labels_have_the_last_value_of_each_name(writes, rng: random.Random):
    metadata, tags = merge_labels(labels_of(joined_siblings(writes, rng)))
    for found, field in ((metadata, "metadata"), (tags, "tags")):
        for name in ("version", "x", "y"):
            having = [w for w in unseen(writes) if name in getattr(w.payload, field)]
            last = reference_last(having) if having else None
            assert found.get(name) == (None if last is None else getattr(last.payload, field)[name])


def test_explicitly_set_tags_replace_older_ones():
    older = Labels(order=(1, 1, 1), metadata={}, tags={"a": "1", "b": "1"})
    newer = Labels(order=(2, 2, 1), metadata={}, tags={"c": "3"}, tags_order=(5, 2, 2))
    last = Labels(order=(6, 3, 1), metadata={}, tags={"d": "4"})
    assert merge_labels([older, newer])[1] == {"c": "3"}
    assert merge_labels([last, newer, older])[1] == {"c": "3", "d": "4"}


def prefer_local(own):
    """Return the resolver of a node that prefers what was written on it."""
    return lambda found: max(range(len(found)), key=lambda i: (found[i].node == own, i))


def test_convergence_check_catches_resolver_that_prefers_local_node():
    strategy = STRATEGIES[-1]

    def differs(writes):
        winners = {
            chosen(writes, strategy, random.Random(1), prefer_local(own)).stamp
            for own in NAMES.values()
        }
        return len(winners) > 1

    assert len(find(histories(), differs, settings=settings(max_examples=1000))) == 2


@settings(max_examples=100)
@given(histories())
def test_conflict_needs_two_siblings_including_a_live_one(writes):
    state = joined_siblings(writes, random.Random(0))
    found = conflicting_values(state)
    if len(state) > 1 and not all(s.is_tombstone for s in state):
        assert {s.stamp for s in found} == {w.stamp for w in unseen(writes)}
    else:
        assert found == ()


def test_purged_version_is_in_conflict_with_nothing():
    put = Sibling(Stamp(1, 1, 1), causal_context(()), version_id="v1")
    purge = Sibling(Stamp(2, 1, 2), causal_context(()), is_tombstone=True, version_id="v0")
    marker = Sibling(Stamp(2, 2, 3), causal_context(()), version_id="v2", is_marker=True)
    assert conflicting_values([put, purge]) == ()
    assert conflicting_values([put, purge, marker]) == (put, marker)


def stateful(found, calls=[]):  # noqa: B006
    calls.append(1)
    return len(calls) % len(found)


REFUSED = {
    "order of the values": lambda found: 0,
    "chooses differently": stateful,
    "not a valid index": lambda found: len(found),
    "ZeroDivisionError": lambda found: 1 // 0,
    "loser is removed": lambda found: sorted(range(len(found)), key=lambda i: found[i].order)[
        len(found) // 2
    ],
}


@pytest.mark.parametrize("reason", REFUSED)
def test_invalid_resolver_function_is_rejected(reason):
    assert reason in find_resolver_defect(REFUSED[reason], random.Random(0))


def test_valid_resolver_function_is_accepted():
    assert find_resolver_defect(most_tags, random.Random(0)) == ""
    assert find_resolver_defect(lambda found: None, random.Random(0)) == ""


@settings(max_examples=150)
@given(st.text(max_size=40) | st.lists(st.sampled_from([*RULES, "", "os.system('x')"])))
def test_any_text_parses_as_resolver_rule_or_is_rejected(text):
    text = text if isinstance(text, str) else ";".join(text)
    try:
        ranks = parse_rule(text)
    except BadRule:
        return
    values = [Candidate(order=(1, 1, 1)), Candidate(order=(2, 1, 1), is_delete=True)]
    assert preferred_index(ranks, values) == 0


def test_numeric_metadata_is_compared_numerically():
    texts = [None, "a", "b", "9", "10"]
    found = [
        Candidate(order=(n, 1, 1), metadata={} if text is None else {"v": text})
        for n, text in enumerate(texts)
    ]
    assert preferred_index(parse_rule("greatest metadata v"), found) == 4
    assert preferred_index(parse_rule("least metadata v"), found) == 3
    assert preferred_index(parse_rule("least metadata v"), found[:3]) == 1


@pytest.mark.parametrize(
    "values", [("no",), ("custom",), ("last_write_wins", "largest"), ("custom", "largest; drop x")]
)
def test_invalid_strategy_is_rejected(values):
    with pytest.raises((BadStrategy, BadRule)):
        make_strategy(*values)


@pytest.mark.parametrize("strategy", STRATEGIES, ids=str)
def test_strategy_round_trips_through_text(strategy):
    assert parse_strategy(strategy.to_text()) == strategy


def test_resolver_failure_falls_back_to_last_write_and_is_reported():
    two = [
        Sibling(Stamp(1, 1, n), causal_context(()), payload=Candidate(order=(n, 1, 1)))
        for n in (1, 2)
    ]
    strategy = STRATEGIES[-1].to_text()

    def fails(found):
        raise KeyError("price")

    for text, resolver, error in (
        (strategy, fails, "KeyError"),
        (strategy, lambda found: 7, "IndexError"),
        ('{"strategy":"of next year"}', most_tags, "no strategy"),
        (strategy, lambda found: None, ""),
    ):
        found = decide(text, two, describe, lambda *_, r=resolver: r)
        assert (found.winner, found.is_open) == (two[1], True)
        assert error in found.error
