"""Formatting of benchmark tables."""

import pytest

from tests.tools.bench import report


@pytest.mark.parametrize(
    ("value", "text"), [(0.123, "0.12"), (9.99, "9.99"), (12.34, "12.3"), (12345.6, "12,346")]
)
def test_number_is_rounded_to_significant_digits(value, text):
    assert report.number(value) == text


def test_report_replaces_only_text_between_markers(tmp_path, monkeypatch, capsys):
    page = tmp_path / "page.md"
    page.write_text("before\n<!-- one: begin -->\nold\n<!-- one: end -->\nafter\n")
    monkeypatch.setattr(report, "PAGE", page)
    report.publish("one", "new", is_written=False)
    assert "old" in page.read_text()
    report.publish("one", "new", is_written=True)
    assert page.read_text() == "before\n<!-- one: begin -->\nnew\n<!-- one: end -->\nafter\n"
    assert capsys.readouterr().out == "new\n\n" * 2
