"""Results of separate chaos runs merge into one table."""

import pytest

from tests.faults.chaos.experiment import Figures
from tests.faults.chaos.report import (
    HEAD,
    merged,
    percentile,
    read_table,
    regions_table,
    table,
    write_table,
)


def figures(scenario, mode, gap_seconds):
    return Figures(scenario, mode, gap_seconds=gap_seconds)


def test_chaos_report_shows_longest_write_pause_per_consistency_mode():
    runs = [figures("a disk is full", mode, s) for mode, s in (("sync", 1), ("async", 4))]
    text = table([*runs, figures("a disk is full", "async", 2)])
    assert text.splitlines() == [*HEAD, "| a disk is full | - | 4.0 s | - | 1.0 s | - |"]
    assert merged("", text) == text


def test_partial_chaos_run_updates_only_its_own_report_rows():
    first = table([figures("a disk is full", "quorum", 1), figures("Redis dies", "async", 2)])
    second = table([figures("Redis dies", "async", 3)])
    assert merged(first, second).splitlines() == [
        *HEAD,
        "| a disk is full | - | - | 1.0 s | - | - |",
        "| Redis dies | - | 3.0 s | - | - | - |",
    ]


def test_chaos_report_has_row_per_conflict_strategy():
    found = [
        Figures("writers", "async", operations=5, conflicts=n, strategy=name, convergence_seconds=2)
        for n, name in enumerate(("custom", "last_write_wins"))
    ]
    older, newer = regions_table(found), regions_table(found[1:])
    assert merged(older, newer) == older
    assert older.splitlines()[2] == "| writers, `custom` | 0 | 2.0 s |"


def test_report_table_is_written_to_markdown_page_and_read_back(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("before\n<!-- x: begin -->\n<!-- x: end -->\nafter\n")
    write_table(page, "x", "a table")
    write_table(page, "x", "another table")
    assert read_table(page, "x") == "another table\n"
    assert page.read_text().startswith("before\n")
    assert page.read_text().endswith("\nafter\n")


def test_writing_report_table_fails_if_page_lacks_markers(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("nothing\n")
    with pytest.raises(AssertionError, match="lacks the markers of x"):
        write_table(page, "x", "a table")


@pytest.mark.parametrize(("share", "value"), [(0.0, 1), (0.5, 51), (0.99, 100), (1.0, 100)])
def test_percentile_returns_value_at_rank(share, value):
    assert percentile(range(1, 101), share) == value


def test_percentile_of_empty_list_is_zero():
    assert percentile([], 0.5) == 0
