"""Typed values from JSON that another release has written."""

from dataclasses import dataclass
from typing import NotRequired, TypedDict

import pytest

from replication.log import registers
from rs3gw.common import json_codec


class Item(TypedDict):
    size: int
    span: NotRequired[tuple[int, int]]


@dataclass(frozen=True)
class Report:
    name: json_codec.Text
    count: json_codec.Count = 0


def test_fields_of_a_newer_release_are_kept_in_dicts_and_ignored_in_dataclasses():
    sent = {"a": [{"size": 1, "span": [2, 3], "mood": "good"}]}
    typed = json_codec.decode(dict[str, list[Item]], sent)
    assert typed == {"a": [{"size": 1, "span": (2, 3), "mood": "good"}]}
    assert json_codec.decode(Report, {"name": "a", "mood": "good"}) == Report("a")


@pytest.mark.parametrize(
    "wrong", [{"name": "a\0"}, {"name": "\ud800"}, {"count": -1}, {"count": True}, {"count": "1"}]
)
def test_error_names_the_wrong_field(wrong):
    with pytest.raises(ValueError, match=next(iter(wrong))):
        json_codec.decode(Report, {"name": "a", **wrong})


def test_register_that_was_stored_unchecked_stays_readable(caplog):
    assert registers.Kind("item", Item).decode({"size": "1"}) == {"size": "1"}
    assert "unexpected value" in caplog.text
