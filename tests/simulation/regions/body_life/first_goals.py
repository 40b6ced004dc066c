"""Reads the goals of a `DiskRegion`, and restarts it with settings that ask for one."""

from replication.repair.protection import protection_goal


def goals(region):
    found = set()
    for node in region.up:
        with node.entered():
            found.add(protection_goal.current())
    return found


def restart(region, settings, *, disks=0, nodes=None):
    settings.RS3GW_INIT_PROTECTION_DISKS, settings.RS3GW_INIT_PROTECTION_NODES = disks, nodes
    for node in region.up:
        node.restart()
    region.wait(2)
