"""The memory of an idle node. `make bench-idle` measures its processor time."""

from tests.bench.processes import taken_mib

# Two web processes that have loaded the admin, and a separate worker.
NODE_MIB_MAX = 450


def test_idle_node_stays_within_memory_limit(cluster, record_property):
    for node in cluster.nodes:
        assert node["state"] == "running"
        pids = node["pids"].values()
        assert taken_mib(pids) < NODE_MIB_MAX
        record_property(f"taken_mib {node['node_id']}", round(taken_mib(pids)))
