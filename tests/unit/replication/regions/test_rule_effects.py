"""Why a rule has no effect, or less than it says."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log.core.owner_periods import BucketStatus
from replication.regions.rules.core.filter_overlap import may_match
from replication.regions.rules.core.rule_effects import Surroundings, effect_of

LOGS = {"prefix": "logs/"}
LIMITED = {"bandwidth_bytes_per_second": 200_000}
KEY = ({"kind": "key", "name": "copies"},)
CUSTOM = ({"kind": "custom", "name": "redact"},)


def rule(objects=LOGS, name="mine", **options):
    chosen = ReplicationFilter.from_json(objects)
    return Rule(name=name, bucket="app", region="eu", filter=chosen, **options)


def beside(*filters, priority=2, **options):
    others = [rule(one, f"a{n}", priority=priority, **options) for n, one in enumerate(filters)]
    return {"siblings": others}


def judged(mine, around):
    effect = effect_of(mine, Surroundings(**around))
    return effect.extent, [one.cause for one in effect.shortfalls]


@pytest.mark.parametrize(
    ("mine", "around", "cause"),
    [
        (rule(), {"bucket_status": BucketStatus.DELETED}, "no_bucket"),
        (rule(is_enabled=False), {}, "off"),
        (rule(priority=99), beside({}, is_mirror=True), "mirror"),
        (rule(), {"is_mirrored": True}, "mirror"),
        (rule(), {"writes_held_for": "ap"}, "standby"),
        (rule({"and": [LOGS, {"prefix": "img/"}]}), {}, "filter"),
        (rule({"size_min": 9, "size_max": 8}), {}, "filter"),
        (rule({"tags": {"a": "1"}, "and": [{"tags": {"a": "2"}}]}), {}, "filter"),
        (rule({"content_type": ["a/b"], "not": [{"content_type": ["a/*"]}]}), {}, "filter"),
        (rule(), beside({"prefix": "lo"}), "outranked"),
        (rule(), beside(LOGS, priority=1), "outranked"),
        (rule(), beside({"size_max": 9}, {"size_min": 10}), "outranked"),
    ],
)
def test_rule_has_no_effect(mine, around, cause):
    assert judged(mine, around) == ("none", [cause])


@pytest.mark.parametrize(
    ("mine", "around", "cause"),
    [
        (rule({"prefix": "logs/*"}), {}, "filter"),
        (rule(**LIMITED), beside({"prefix": "logs/a"}), "outranked"),
        (rule(), beside(LOGS, delete_markers=False), "outranked"),
        (rule(), beside(LOGS, since_hlc=5), "outranked"),
        (rule(), beside({}, priority=0), "other_rule_copies"),
        (rule(delete_markers=False), beside(LOGS, priority=0), "other_rule_copies"),
        (rule(destination_bucket="old"), {"is_mirrored": True}, "blocks_mirror"),
        (rule(), {"copy_of": "ap"}, "not_forwarded"),
        (rule(**LIMITED), {"other_limits": {"each node": 2000}}, "limit"),
        (rule(**LIMITED), {"is_limit_lifted": True}, "limit"),
        (rule(transforms=CUSTOM), {}, "transform"),
        (rule({"skips_sse_kms": True}, transforms=KEY), {}, "transform"),
        (rule(encryption=True), {"is_plain_http": True}, "not_encrypted"),
    ],
)
def test_rule_applies_in_part(mine, around, cause):
    assert judged(mine, around) == ("partial", [cause])


@pytest.mark.parametrize(
    ("mine", "around"),
    [
        (rule(is_paused=True), {}),
        (rule(**LIMITED), beside({"prefix": "img/"})),
        (rule(), beside({}, is_enabled=False)),
        (rule(), beside({"size_max": 9}, {"size_min": 11})),
        (rule({}, is_mirror=True), {"is_mirrored": True, **beside({})}),
        (rule(forwards=True), {"writes_held_for": "ap", "copy_of": "ap"}),
        (rule(**LIMITED), {"other_limits": {"each node": 0, "the bucket": 10**6}}),
        (rule(transforms=CUSTOM + KEY), {"functions": ["redact"]}),
        (rule({"tags": {str(number): "x" for number in range(60)}}), {}),
    ],
)
def test_rule_does_what_it_says(mine, around):
    assert judged(mine, around) == ("full", [])


def test_filters_with_many_tags_are_told_apart():
    first, second = (
        ReplicationFilter.from_json({"tags": dict.fromkeys("abcdefgh", value)}) for value in "12"
    )
    assert not may_match(first, second)
    assert may_match(first, unless=[second])
