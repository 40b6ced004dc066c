"""Any document is either parsed or refused with a reason."""

from functools import reduce

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from rs3gw.config.core.document import BadConfiguration, read_document
from rs3gw.config.services import KINDS

WORDS = st.sampled_from(
    [
        "",
        "kind",
        "prefix",
        "custom",
        "set",
        "and",
        "policy",
        "days",
        "count",
        "Statement",
        "\x9b31m",
    ]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | WORDS | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=6,
)

SOUND = {
    "backups": ("default", {"destination": "/var/backups/rs3gw"}),
    "users": ("alice", {}),
    "members": ("ada", {}),
    "access_keys": ("KEY", {}),
    "buckets": ("photos", {}),
    "regions": ("eu-west-1", {"endpoints": ["10.0.0.5:9001"]}),
    "rules": ("photos-to-eu", {"bucket": "photos", "region": "eu-west-1"}),
    "openings": ("eu-west-1/photos", {"accounts": ["bob"]}),
    "grants": ("archive/alice", {"buckets": ["alice-*"]}),
    "bandwidth": ("node", {"bytes_per_second": 4096}),
    "alert_rules": ("late", {"title": "Late", "measure": "oldest_waiting"}),
    "policies": ("readers", {}),
    "groups": ("staff", {}),
    "encryption_keys": ("root/payroll", {}),
    "drills": ("eu-west-1", {"interval_seconds": 604_800}),
    "mirrors": ("eu-west-1", {"exclude": ["tmp-*"]}),
    "storage_classes": ("GLACIER", {"endpoint": "archive", "bucket": "old-objects"}),
    "notification_targets": ("bus", {"endpoint": "nats://127.0.0.1:9", "topic": "s3"}),
}


@st.composite
def documents(draw):
    """Draw a document whose fields are known, with values of the right type or any other."""
    kind = draw(st.sampled_from(KINDS))
    names = st.sampled_from(sorted(kind.defaults))
    # What is sound otherwise, so that odd values are looked at closely.
    name, sound = SOUND[kind.section]
    fields = {**sound, **draw(st.dictionaries(names, VALUES, max_size=1))}
    for field, default in kind.defaults.items():
        if isinstance(default, dict | list) and draw(st.integers(0, 3)) == 0:
            wanted = st.dictionaries(WORDS, VALUES, max_size=3)
            fields[field] = draw(
                wanted if isinstance(default, dict) else st.lists(wanted, max_size=2)
            )
    return {kind.section: {name: fields}}


@settings(max_examples=100)
@given(documents() | VALUES)
@example({"rules": {"r": {**SOUND["rules"][1], "transforms": [{"kind": []}]}}})
def test_arbitrary_config_document_parses_or_is_refused_with_reason(document):
    try:
        read_document(document, KINDS)
    except BadConfiguration as error:
        assert error.message
        assert all(line.isprintable() for line in error.message.splitlines())


def test_too_deeply_nested_config_value_is_refused():
    deep = reduce(lambda inner, _: {"a": inner}, range(300_000), {})

    with pytest.raises(BadConfiguration, match="nested too deeply"):
        read_document({"users": {"alice": {"policies": {"deep": deep}}}}, KINDS)
