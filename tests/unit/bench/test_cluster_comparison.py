"""Options and tables of `make bench` and `make bench-nodes`."""

import shutil

import pytest

from tests.bench import cluster_bench, cluster_tables, node_count_bench, report
from tests.bench.cluster_loads import Measurement
from tests.bench.clusters import ROOT
from tests.chaos.report import read_table


def rows_of(table):
    return [line.strip("| ").split(" | ") for line in table.splitlines()[2:]]


def figures(row, **by_server):
    return {name: {row: value} for name, value in by_server.items()}


def test_rate_is_compared_with_the_fastest_other_server_and_the_earlier_commit():
    table = cluster_tables.rates(figures("put", before=100, rs3gw=300, minio=200, garage=50))
    assert rows_of(table)[0][1:] == ["100 /s", "300 /s", "200 /s", "50.0 /s", "1.50", "3.00"]


def test_costs_are_compared_with_the_cheapest_other_server():
    memory = cluster_tables.rates(figures("idle-memory", rs3gw=160, minio=80, garage=16))
    times = cluster_tables.processor_times(figures("put", rs3gw=2, minio=4, garage=8))
    assert [rows_of(table)[0][-1] for table in (memory, times)] == ["0.10", "2.00"]


def test_failed_round_and_doubtful_figure_count_in_no_ratio():
    failed = cluster_tables.median([1.0, None, 3.0])
    table = cluster_tables.rates(figures("put-one", rs3gw=100, minio=failed, garage=10))
    assert rows_of(table)[0][1:] == ["100 /s", "errors", "10.0 /s (?)"]


def test_options_select_servers_and_rows_in_their_usual_order():
    options = cluster_bench.parse_options(["--servers=garage,rs3gw", "--rows=idle,put"])
    assert (options.servers, options.rows) == (["rs3gw", "garage"], ["put", "idle"])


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


def test_run_writes_all_rows_into_the_docs_and_an_extract_into_the_readme(tmp_path, monkeypatch):
    shutil.copy(ROOT / "README.md", tmp_path)
    monkeypatch.setattr(cluster_bench, "ROOT", tmp_path)
    page = tmp_path / "benchmarks.md"
    shutil.copy(report.PAGE, page)
    monkeypatch.setattr(report, "PAGE", page)
    rounds = {row: [Measurement(123.0, (1.0, 2.0))] for row in cluster_tables.LOADS}
    servers = cluster_bench.SERVERS
    costs = dict.fromkeys(servers, dict.fromkeys(cluster_tables.COSTS, 0.0))

    cluster_bench.publish("facts", dict.fromkeys(servers, rounds), costs, is_written=True)

    assert all(row.title in read_table(page, "clusters") for row in cluster_tables.ROWS.values())
    extract = rows_of(read_table(tmp_path / "README.md", "clusters"))
    assert extract[4][1:] == ["123 /s", "123 /s", "not comparable", "1.00"]


@pytest.mark.parametrize(("idle_share", "rate"), [(0.0, 1500), (0.1, 2700)])
def test_busiest_node_limits_the_rate_of_a_region(idle_share, rate):
    found = node_count_bench.rate_with_a_core_each(
        3000, [1.0, 2.0, 1.5], elapsed_seconds=10, idle_share=idle_share
    )
    assert found == pytest.approx(rate)


def test_node_counts_are_compared_with_one_node():
    table = node_count_bench.table({1: {"GET": 100, "PUT": 200}, 5: {"GET": 450, "PUT": 300}})
    assert [row[-1] for row in rows_of(table)] == ["450 /s (4.50)", "300 /s (1.50)"]
    assert node_count_bench.parse_options([]).nodes == [1, 3, 5]
