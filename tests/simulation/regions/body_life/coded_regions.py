"""Steps for tests of what other parts of the product make of coded bodies."""

from rs3gw.common import clock
from tests.simulation.regions.body_life.storage_nodes import StorageNode

LARGE, SMALL = "object-0", "object-1"


def coded(region):
    """Give a `DiskRegion` the objects `LARGE` and `SMALL` in their final form."""
    region.protect(disks=2)
    region.wait()
    region.put_some(1)
    wait_until_coded(region)
    return region


def large_copies(region):
    paths = (path for node in region.up for path in node.files().values())
    return [path for path in paths if path.stat().st_size > 2**19]


def wait_until_coded(region):
    region.wait_for(lambda: not large_copies(region))
    region.wait(2)


def pass_grace_periods(region):
    for _ in range(3):
        region.wait(2)
        clock.sleep(3700)
    region.wait(3)


def replace_by_one_node(region, *, keeps_disks=True):
    """Lose all nodes, and return an empty one that is not started yet."""
    old = region.up[0]
    for one in region.up:
        region.stop(one)
    node = StorageNode(
        old.region, old.number, old.secret, old.directory.with_name(f"{old.directory.name}-new")
    )
    node.token, node.disks = old.token, old.disks if keeps_disks else []
    node.settings["RS3GW_BODY_DIRS"] = list(map(str, node.disks))
    region.nodes[0] = region.connect(node)
    return node
