"""Runs a region whose nodes trim, forget, evict, lose disks and join again."""

from tests.simulation.region import Region, forgetting


def run_schedule(seed, rules=None, workload=forgetting):
    nodes = 3 + seed % 3 if workload is forgetting else 3
    region = Region(seed, node_count=nodes, rules=rules)
    workload(region)
    region.settle()
    return region
