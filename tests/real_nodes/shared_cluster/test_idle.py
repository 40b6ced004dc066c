"""The memory of an idle node."""

# Two web processes that have loaded the admin, and a separate worker.
NODE_MIB_MAX = 475


def test_idle_node_stays_within_memory_limit(idle_mib, record_property):
    for node_id, mib in idle_mib.items():
        assert 0 < mib < NODE_MIB_MAX
        record_property(f"taken_mib {node_id}", round(mib))
