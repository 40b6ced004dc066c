"""Replication configurations round-trip: PUT then GET, and GET then PUT."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from replication.core.filters import ReplicationFilter
from replication.core.rule_options import OPTION_NAMES
from replication.core.rules import Rule
from rs3gw.s3.replication_rules.core.conversion import rules_to_documents
from rs3gw.s3.replication_rules.core.replication_xml import (
    DocumentFilter,
    DocumentRule,
    StatusElement,
    from_json,
    parse_replication,
    replication_xml,
    to_json,
)
from rs3gw.s3.replication_rules.core.rule_changes import Destinations, plan_put

# Where a bucket goes in each region: all of its rules lead to one bucket there.
REGIONS = {"ap-south-1": "photos", "eu-west-1": "copies"}
TEXTS = st.text("ab/ <&'é", max_size=4)
TAGS = st.dictionaries(TEXTS.filter(bool), TEXTS, min_size=1, max_size=3).map(
    lambda tags: tuple(tags.items())
)
FLAGS = st.none() | st.booleans()
FILTERS = st.one_of(
    st.builds(DocumentFilter, prefix=TEXTS),
    st.builds(DocumentFilter, tags=TAGS.map(lambda tags: tags[:1])),
    st.builds(DocumentFilter, prefix=TEXTS, tags=TAGS, is_and=st.just(True)),
)
LIMITS = st.builds(StatusElement, is_enabled=st.just(True), minutes=st.integers(1, 99))
SECOND = st.builds(
    DocumentRule,
    rule_id=st.text("abc-:_ é", min_size=1, max_size=80).filter(lambda text: text == text.strip()),
    is_enabled=st.booleans(),
    bucket=st.just(""),
    region=st.sampled_from(list(REGIONS)),
    priority=st.integers(0, 2**31 - 1),
    filter=FILTERS,
    delete_markers=st.just(False),
    replica_changes=FLAGS,
    kms_objects=st.sampled_from([None, False, True]),
    replica_key=st.sampled_from(["", "alias/copies"]),
    existing_objects=FLAGS,
    account=st.sampled_from(["", "123456789012"]),
    owns_replicas=st.booleans(),
    storage_class=st.sampled_from(["", "STANDARD", "GLACIER"]),
    metrics=LIMITS,
    time=st.none() | LIMITS,
)
FIRST = st.builds(
    DocumentRule,
    rule_id=st.sampled_from("ab"),
    is_enabled=st.booleans(),
    bucket=st.just(""),
    region=st.sampled_from(list(REGIONS)),
    prefix=TEXTS,
    storage_class=st.sampled_from(["", "GLACIER"]),
)
DOCUMENTS = st.one_of(
    FIRST.map(lambda rule: [rule]),
    st.lists(
        SECOND,
        min_size=1,
        max_size=3,
        unique_by=(lambda rule: rule.rule_id, lambda rule: rule.priority),
    ),
).map(lambda rules: [replace(rule, bucket=REGIONS[rule.region]) for rule in rules])
LEAVES = st.builds(ReplicationFilter.prefix, TEXTS) | st.builds(ReplicationFilter.tags, TAGS)
NATIVE = st.builds(
    Rule,
    name=st.text("abc:", min_size=1, max_size=5),
    bucket=st.just("photos"),
    region=st.sampled_from(list(REGIONS)),
    priority=st.integers(0, 2),
    is_enabled=st.booleans(),
    filter=st.recursive(
        LEAVES, lambda parts: st.lists(parts, max_size=3).map(ReplicationFilter.and_), max_leaves=5
    ),
    delete_markers=st.booleans(),
    version_deletes=st.booleans(),
    replica_changes=st.booleans(),
    storage_class=st.sampled_from(["", "GLACIER"]),
    rpo_seconds=st.integers(0, 999),
    compression=st.booleans(),
).map(lambda rule: with_region_bucket(rule))
OPTIONS = sorted({*OPTION_NAMES, "region"} - {"destination_bucket"})


def with_region_bucket(rule):
    """Return a rule that leads to the right bucket of its region."""
    return replace(rule, destination_bucket=REGIONS[rule.region])


def read(documents):
    """Return documents as a client reads them and sends them again."""
    role, rules = parse_replication(replication_xml("role", documents), new_id=str)
    assert role == "role"
    return rules


def put(documents, rules=(), words=None):
    known = Destinations(regions=REGIONS)
    return plan_put("photos", documents, rules=rules, stored=words or {}, destinations=known)


@given(DOCUMENTS)
def test_replication_configuration_round_trips(documents):
    """Catches an element that is dropped or stored in another form."""
    plan = put(read(documents))
    words = from_json(to_json(plan.documents))
    assert read(rules_to_documents(plan.saves, words)) == tuple(documents)


@given(st.lists(NATIVE, min_size=1, max_size=3, unique_by=lambda rule: rule.name))
def test_get_then_put_leaves_rules_unchanged(rules):
    """Catches a rule that is weakened because XML cannot express all of it."""
    plan = put(read(rules_to_documents(rules, {})), rules)
    assert (plan.saves, plan.removes) == ((), ())


@given(DOCUMENTS, NATIVE, st.sets(st.sampled_from(OPTIONS)))
def test_manually_edited_rule_survives_get_then_put(documents, other, names):
    """Catches stale stored elements that hide a change to the rule."""
    plan = put(documents)
    change = {name: getattr(other, name) for name in names}
    changed = [with_region_bucket(replace(rule, **change)) for rule in plan.saves]
    again = put(read(rules_to_documents(changed, plan.documents)), changed, plan.documents)
    assert (again.saves, again.removes) == ((), ())
