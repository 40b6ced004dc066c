"""Formatting of benchmark tables."""

import pytest

from tests.bench import report
from tests.bench.requests import Figure
from tests.bench.s3_bench import medians


@pytest.mark.parametrize(
    ("value", "text"), [(0.123, "0.12"), (9.99, "9.99"), (12.34, "12.3"), (12345.6, "12,346")]
)
def test_number_is_rounded_to_significant_digits(value, text):
    assert report.number(value) == text


def test_benchmark_ratio_exceeds_one_when_rs3gw_outperforms_other_server():
    servers = {
        "node": {"GET 4 KiB": Figure(200.0, 2.0, 0.05)},
        "slower": {"GET 4 KiB": Figure(100.0, 6.0, 0.05)},
    }
    rates, busy = (text.splitlines()[-1] for text in report.requests(servers))
    assert rates == "| GET 4 KiB | 200 /s | 100 (2.00) | 5% |"
    assert busy == "| GET 4 KiB | 2.00 ms | 6.00 (3.00) |"


def test_benchmark_report_shows_errors_for_server_with_failed_requests():
    servers = {"node": {"DELETE": Figure(200.0, 2.0, 0.05)}, "broken": {}}
    for text in report.requests(servers):
        assert "| errors |" in text


def test_median_omits_measurements_that_failed_in_any_round():
    figures = [Figure(rate, 1.0, 0.1) for rate in (1.0, 9.0, 2.0)]
    rounds = [{"GET": figure, "PUT": figure} for figure in figures]
    del rounds[1]["PUT"]
    assert medians(rounds) == {"GET": Figure(2.0, 1.0, 0.1)}


def test_report_replaces_only_text_between_markers(tmp_path, monkeypatch, capsys):
    page = tmp_path / "page.md"
    page.write_text("before\n<!-- one: begin -->\nold\n<!-- one: end -->\nafter\n")
    monkeypatch.setattr(report, "PAGE", page)
    report.publish("one", "new", is_written=False)
    assert "old" in page.read_text()
    report.publish("one", "new", is_written=True)
    assert page.read_text() == "before\n<!-- one: begin -->\nnew\n<!-- one: end -->\nafter\n"
    assert capsys.readouterr().out == "new\n\n" * 2
