"""Options and tables of `make bench` and `make bench WHAT=nodes`."""

import shutil

import pytest

from tests.faults.chaos.report import read_table
from tests.tools.bench import cluster_bench, cluster_tables, node_count_bench, report
from tests.tools.bench.cluster_loads import Measurement


def rows_of(table):
    return [line.strip("| ").split(" | ") for line in table.splitlines()[2:]]


def figures(row, **by_server):
    return {name: {row: value} for name, value in by_server.items()}


def test_rate_is_compared_with_the_fastest_other_server_and_the_earlier_commit():
    table = cluster_tables.rates("", figures("put", before=100, rs3gw=300, minio=200, garage=50))
    assert rows_of(table)[0][1:] == ["100 /s", "300 /s", "200 /s", "50.0 /s", "1.50", "3.00"]


def test_costs_are_compared_with_the_cheapest_other_server():
    memory = cluster_tables.rates("", figures("memory", rs3gw=160, minio=80, garage=16))
    times = cluster_tables.processor_times(figures("put", rs3gw=2, minio=4, garage=8))
    assert [rows_of(table)[0][-1] for table in (memory, times)] == ["0.10", "2.00"]


def test_failed_round_and_doubtful_figure_count_in_no_ratio():
    failed = cluster_tables.median([1.0, None, 3.0])
    table = cluster_tables.rates("", figures("put-one", rs3gw=100, minio=failed, garage=10))
    assert rows_of(table)[0][1:] == ["100 /s", "errors", "10.0 /s (?)"]


def test_options_select_servers_and_rows_in_their_usual_order():
    options = cluster_bench.parse_options(["--servers=garage,rs3gw", "--rows=trickle,put"])
    assert (options.servers, options.rows) == (["rs3gw", "garage"], ["put", "trickle"])


@pytest.mark.parametrize("word", ["--servers=ceph", "--rows=", "--rounds=0", "--seconds=nan"])
def test_invalid_option_is_refused(word, capsys):
    with pytest.raises(SystemExit):
        cluster_bench.parse_options([word])
    assert word.partition("=")[0] in capsys.readouterr().err.splitlines()[-1]


def test_comparison_with_another_commit_cannot_be_written_into_the_docs(capsys):
    with pytest.raises(SystemExit):
        cluster_bench.parse_options(["--before=HEAD~1", "--write-docs"])
    assert "not allowed with" in capsys.readouterr().err


def test_minio_is_left_out_without_a_network_namespace():
    assert "root" in cluster_bench.reason_to_leave_out("minio", has_private_network=False)
    assert cluster_bench.reason_to_leave_out("rs3gw", has_private_network=False) is None


@pytest.mark.parametrize(
    "word",
    [
        "--rounds=2",
        "--seconds=4",
        "--one-node",
        "--nodes=3",
        "--rows=get",
        "--servers=rs3gw,garage",
    ],
)
def test_short_or_partial_run_is_not_written_into_the_docs(word):
    def is_fit(*words):
        options = cluster_bench.parse_options(words)
        return cluster_bench.is_fit_for_docs(options.servers, options)

    assert is_fit()
    assert not is_fit(word)


def test_table_is_written_with_its_losing_rows(tmp_path, monkeypatch):
    page = tmp_path / "benchmarks.md"
    shutil.copy(report.PAGE, page)
    monkeypatch.setattr(report, "PAGE", page)
    found = figures("put", rs3gw=[Measurement(1, 1.0)], garage=[Measurement(10, 1.0)])
    cluster_bench.publish(5, "", found, figures("memory", rs3gw=2, garage=1), is_written=True)
    assert [row[-1] for row in rows_of(read_table(page, "clusters").strip())] == ["0.10", "0.50"]


@pytest.mark.parametrize(
    ("row", "costs_ms", "fifteen"),
    [
        ("put", (1, 2, 3), "1,875 /s (1.88)"),
        ("get-1m", (1, 2, 3), "3,750 /s (3.75)"),
        ("put", (1, 4, 3), "5,000 /s (5.00)"),
    ],
)
def test_rates_of_larger_regions_follow_from_measured_costs(row, costs_ms, fifteen):
    costs = {nodes: {row: ms} for nodes, ms in zip((1, 3, 5), costs_ms, strict=True)}
    (cells,) = rows_of(node_count_bench.table(costs))
    assert (cells[3], cells[5]) == ("1,667 /s (1.67)", fifteen)
