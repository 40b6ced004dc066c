"""Positions in JSON text."""

from rs3gw.common import json_text


def test_position_of_deeply_nested_json_value_falls_back_to_ancestor():
    text = '{"a":\n' + "[" * 900 + "1, 2" + "]" * 900 + ',\n"b": 1}'

    assert json_text.position_of(text, ("a", *[0] * 899, 1)) == "line 2, column 16"
    assert json_text.position_of(text, ("b",)) == "line 3, column 1"
