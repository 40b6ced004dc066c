"""YAML round-trips, and malicious input is refused."""

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.config.core.document import BadConfiguration
from rs3gw.config.yaml_text import DEPTH_MAX, TEXT_CHARS_MAX, read_yaml, write_yaml

TEXTS = st.text(max_size=12) | st.sampled_from(
    ["no", "2012-10-17", "22:00", "012", "0x1f", "1_000", "~", "<<", "=", "1e3", ".inf", "a: b"]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(10**18), 10**18) | TEXTS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(TEXTS, inner, max_size=4),
    max_leaves=12,
)


@given(VALUES)
def test_written_yaml_parses_the_same_in_other_parsers(value):
    text = write_yaml(value)

    assert read_yaml(text) == value
    assert yaml.safe_load(text) == value


def test_unquoted_scalars_follow_json_rules():
    text = "{a: no, b: 2012-10-17, c: 22:00, d: 012, e: true, f: , g: 1.5, h: -3, i: 1e3}"
    wanted = {"a": "no", "b": "2012-10-17", "c": "22:00", "d": "012", "e": True, "f": None}

    assert read_yaml(text) == {**wanted, "g": 1.5, "h": -3, "i": "1e3"}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("a: &x [1]\nb: [*x, *x]", "line 2, column 5: aliases are not supported"),
        ("a: 1\na: 2", "a appears twice"),
        ("3: 4", "a name must be text"),
        ("[" * 1000, f"more than {DEPTH_MAX}"),
        ("a: !!python/object/apply:os.system ['true']", "could not determine a constructor"),
        ("a: !!int x", "not valid YAML"),
        ("a: \x01", "not valid YAML"),
        ("a: 1\n---\nb: 1", "another document"),
        ("a" * (TEXT_CHARS_MAX + 1), "at most"),
    ],
)
def test_malicious_or_ambiguous_yaml_is_refused(text, reason):
    with pytest.raises(BadConfiguration, match=reason.replace("[", r"\[")):
        read_yaml(text)
