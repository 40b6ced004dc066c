"""Order and grouping of keys."""

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.storage.core import key_order

text = st.text(st.characters(exclude_categories=["Cs"]), max_size=6)


@given(text.filter(bool), text)
def test_keys_with_prefix_sort_before_prefix_upper_bound(prefix, rest):
    after = key_order.successor(prefix)
    if after is not None:
        assert (prefix + rest).encode() < after.encode()


@given(text.filter(bool), text)
def test_only_keys_with_prefix_sort_between_prefix_and_its_upper_bound(prefix, other):
    after = key_order.successor(prefix)
    if not other.startswith(prefix) and other.encode() > prefix.encode():
        assert after is not None
        assert other.encode() >= after.encode()


def test_common_prefix_ends_at_first_delimiter_after_prefix():
    assert key_order.common_prefix("a/b/c", "a/", "/") == "a/b/"
    assert key_order.common_prefix("a/b", "a/", "/") is None
    assert key_order.common_prefix("a--b--c", "", "--") == "a--"
    assert key_order.common_prefix("a/b", "", "") is None


def test_overflowing_page_is_marked_truncated():
    page = key_order.Page(keys_max=1)
    assert page.add_entry("a", 1)
    assert not page.is_truncated
    assert not page.add_group("b/")
    assert page.is_truncated
    assert page.next_start_after == "a"
