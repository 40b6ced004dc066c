"""What rules do to events on their way: laws that two regions rely on."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.owed import Form, Owed, object_properties, owed, owes_every_object
from replication.core.rule_options import OnExit
from replication.core.rules import (
    Rule,
    sort_by_priority,
)
from replication.regions.transforms.core.event_rewriting import (
    BadTransform,
    BucketMapping,
    check_rule,
    check_steps,
    choose_former_rule,
    destination_key,
    restoration_event,
    rewrite_event,
    withdrawal_event,
)
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.copy_wanted import is_removed

HERE, THERE = "us-east-1", "eu-west-1"
bucket_names = st.sampled_from(["photos", "copies", "other"])
keys = st.text("ab/", min_size=1, max_size=5)
rules = st.builds(
    Rule,
    name=st.sampled_from(["a", "b", "c", "d"]),
    bucket=st.just("photos"),
    region=st.just(THERE),
    priority=st.integers(1, 3),
    is_enabled=st.booleans(),
    filter=keys.map(ReplicationFilter.prefix),
    delete_markers=st.booleans(),
    on_exit=st.sampled_from(OnExit),
)


def event(kind=EventKind.PUT_OBJECT, key="a/x", **fields):
    values = {
        "bucket": "photos",
        "bucket_incarnation": "0190a0a0-0000-7000-8000-000000000001",
        "key": key,
        "version_id": "null",
        "actor": 7 << 8,
        "seq": 3,
        "hlc": 99 << 16,
        "origin_region": HERE,
        "payload": {"etag": "e", "size": 3, "content_type": "text/plain", "metadata": {"a": "1"}},
    }
    return ReplicationEvent(kind=kind, **{**values, **fields})


@given(st.uuids(), bucket_names, bucket_names)
def test_bucket_incarnation_id_mapping_between_regions_is_reversible(life, here, there):
    """Finds: a mapping that is not its own inverse, so that each exchange makes a new bucket."""
    out, back = BucketMapping(HERE, here, THERE, there), BucketMapping(THERE, there, HERE, here)
    moved = out.incarnation(str(life))
    assert back.incarnation(moved) == str(life)
    assert (moved == str(life)) == (here == there)


@given(st.lists(rules, max_size=4, unique_by=lambda rule: rule.name), keys, st.randoms())
def test_highest_priority_matching_rule_is_chosen(found, key, rng):
    shuffled = list(found)
    rng.shuffle(shuffled)
    chosen = owed(sort_by_priority(shuffled), event(key=key), own_region=HERE)
    matching = [r for r in found if r.is_enabled and key.startswith(r.filter.key_prefix)]
    assert (chosen and chosen.rule) == max(
        matching, key=lambda r: (r.priority, -ord(r.name)), default=None
    )


@given(st.lists(rules, max_size=4, unique_by=lambda rule: rule.name), keys)
def test_change_is_never_sent_back_to_its_origin_region(found, key):
    written_there = event(key=key, origin_region=THERE)
    assert owed(found, written_there, own_region=HERE) is None


@given(st.lists(keys, unique=True), st.text("ab/", max_size=3), st.text("ab/", max_size=3))
def test_prefix_transform_never_maps_two_keys_to_one(found, old, new):
    wanted = ReplicationFilter.prefix(old)
    steps = ({"kind": "prefix", "from": old, "to": new},)
    check_steps(steps, wanted)
    rule = Rule(name="r", bucket="photos", region=THERE, filter=wanted, transforms=steps)
    sent = [key for key in found if key.startswith(old)]
    assert len({destination_key(key, rule) for key in sent}) == len(sent)


def test_prefix_transform_that_could_cause_collisions_is_rejected():
    with pytest.raises(BadTransform, match="two keys could map to the same"):
        check_steps([{"kind": "prefix", "from": "a/", "to": ""}], ReplicationFilter.prefix("a"))


@given(st.sampled_from([k for k in EventKind if "register" not in k]))
def test_transforms_preserve_identity_time_and_context(kind):
    payload = {"value": {"a": "1"}, "of_actor": 1, "of_seq": 1, "incarnations": []}
    given_event = event(kind, payload=payload, context=VectorClock({1: 1}))
    steps = ({"kind": "tags", "remove": ["a"]}, {"kind": "prefix", "from": "", "to": "x/"})
    rule = Rule(name="r", bucket="photos", region=THERE, transforms=steps)
    sent = rewrite_event(given_event, rule, own_region=HERE)
    for name in ("kind", "actor", "seq", "hlc", "context", "version_id", "origin_region"):
        assert getattr(sent, name) == getattr(given_event, name)


def test_rule_transforms_rewrite_headers_metadata_tags_and_storage_class():
    steps = (
        {"kind": "headers", "set": {"cache_control": "no-store"}, "remove": ["content_type"]},
        {"kind": "metadata", "set": {"b": "2"}, "remove": ["a*"]},
        {"kind": "tags", "set": {"copy": "yes"}},
    )
    rule = Rule(
        name="r", bucket="photos", region=THERE, transforms=steps, storage_class="STANDARD_IA"
    )
    sent = rewrite_event(event(), rule, own_region=HERE).payload
    assert sent["headers"] == {"storage_class": "STANDARD_IA", "cache_control": "no-store"}
    assert (sent["content_type"], sent["metadata"]) == ("binary/octet-stream", {"b": "2"})
    assert sent["tags"] == {"copy": "yes"}


@given(st.sampled_from(["null", "v1"]), st.booleans(), st.integers(0, 99))
def test_copy_is_removed_and_restored_as_same_version(version, hides, decided):
    sent = event(version_id=version, context=VectorClock({9: 4}), payload={"size": 3, "etag": "e"})
    away = withdrawal_event(sent, decided, hides_older=hides)
    again = restoration_event(sent, decided)
    for name in ("actor", "seq", "hlc", "context", "version_id", "key", "origin_region"):
        assert getattr(away, name) == getattr(again, name) == getattr(sent, name)
    assert away.kind != EventKind.PUT_OBJECT
    assert again.kind == EventKind.PUT_OBJECT
    assert object_properties(away) == object_properties(sent)
    assert is_removed(away.payload["placed"])
    assert away.payload["placed"] < again.payload["placed"]


def test_tag_change_before_rule_edit_removes_no_copy():
    rule = Rule(
        name="r",
        bucket="photos",
        region=THERE,
        filter=ReplicationFilter.tags([("a", "1")]),
        on_exit=OnExit.REMOVE,
        places_since_ms=100,
    )
    tagging = {"kind": EventKind.PUT_OBJECT_TAGGING, "payload": {"value": {}}}
    assert owed([rule], event(**tagging, hlc=100 << 16), own_region=HERE) == Owed(
        rule, Form.REMOVAL
    )
    assert owed([rule], event(**tagging, hlc=99 << 16), own_region=HERE) is None


@given(st.lists(rules, max_size=3, unique_by=lambda rule: rule.name), rules, keys)
def test_rule_edit_orphans_only_replicas_that_no_rule_matches(ranked, former, key):
    sent = event(key=key)
    found = choose_former_rule([former], ranked, sent, own_region=HERE)
    is_meant = any(rule.filter.accepts(object_properties(sent)) for rule in ranked)
    was_sent = former.is_enabled and former.filter.accepts(object_properties(sent))
    assert found == (former if was_sent and not is_meant else None)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"priority": -1}, "priority"),
        ({"destination_bucket": "No"}, "not a valid bucket name"),
        ({"compression_level": 20}, "compression_level"),
        ({"transforms": ({"kind": "shout"},)}, "kind must be"),
        ({"transforms": ({"kind": "tags"},)}, 'needs "set" or "remove"'),
        ({"transforms": ({"kind": "headers", "set": {"host": "x"}},)}, "headers are"),
        ({"transforms": ({"kind": "recompress", "encoding": "br"},)}, "encoding"),
        ({"transforms": ({"kind": "custom"},)}, "name"),
        ({"transforms": ({"kind": "custom", "name": "f", "x": 1},)}, "has no option x"),
    ],
)
def test_invalid_rule_is_rejected_with_reason(fields, message):
    with pytest.raises(ValueError, match=message):
        check_rule(Rule(name="r", bucket="photos", region=THERE, **fields), [])


def test_bucket_has_one_destination_bucket_per_region():
    first = Rule(name="a", bucket="photos", region=THERE, destination_bucket="copies")
    with pytest.raises(ValueError, match="the rule a already"):
        check_rule(Rule(name="b", bucket="photos", region=THERE), [first])


@given(rules, keys)
def test_destination_learns_no_key_outside_the_prefix_of_its_rule(rule, key):
    if owed([rule], event(key=key), own_region=HERE):
        assert key.startswith(rule.filter.key_prefix)


@given(st.lists(rules, min_size=1, max_size=3, unique_by=lambda rule: rule.name), keys)
def test_rule_that_owes_every_object_is_the_one_that_is_chosen(ranked, key):
    if owes_every_object(ranked[0]):
        assert owed(ranked, event(key=key), own_region=HERE) == Owed(ranked[0])
