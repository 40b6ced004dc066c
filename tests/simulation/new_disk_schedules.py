"""Runs a region whose disks are replaced while other nodes lag."""

from cluster.core.config import ReplicationMode
from cluster.core.voting_sets import majority
from replication.log.core.applied_sequences import AppliedRanges
from tests.simulation import workloads
from tests.simulation.region import Region
from tests.simulation.world import Weather

SECONDS, WRITES = 12.0, 80
LOOK_SECONDS = 0.5
WEATHER = Weather(crashes=False, partitions=False, item_failures=0.05, loss=0.05)


def run_schedule(seed, rules=None):
    """Let clients write by majority while nodes are cut off for a moment and lose their disks."""
    region = Region(seed, node_count=(3, 3, 4, 5)[seed % 4], rules=rules, weather=WEATHER)
    workloads.create_photos(region)
    for node in region.nodes.values():
        node.mode = ReplicationMode.QUORUM
    rng, names = region.rng, list(region.nodes)
    for _ in range(6):
        begin, name = rng.random() * SECONDS, rng.choice(names)
        region.after(begin, lambda name=name: region.split([name]))
        region.after(begin + rng.uniform(0.1, 1.0), region.cut.clear)
        # Soon after, and maybe once more while the new disk is filled.
        for delay_seconds in (rng.uniform(0.1, 1.5), rng.uniform(1.5, 3.0)):
            victim = rng.choice(names)
            region.after(begin + delay_seconds, lambda victim=victim: region.lose_disk(victim))
    for _ in range(WRITES):
        region.after(rng.random() * SECONDS, lambda: write(region))
    region.after(0, lambda: check_repeatedly(region))
    region.run(SECONDS)
    return region


def write(region):
    """Let a client write through some member."""
    if nodes := region.at_work():
        workloads.one_object(region, "photos", region.rng.choice(nodes))


def check_repeatedly(region):
    """Check what was confirmed, again and again."""
    confirmed_writes_meet_every_majority(region)
    region.after(LOOK_SECONDS, lambda: check_repeatedly(region))


def confirmed_writes_meet_every_majority(region):
    """Of any majority that is asked about a key, one member has its confirmed writes."""
    members = [node for node in region.nodes.values() if node.is_active_member()]
    for done in region.writes:
        if done.outcome == "acknowledged":
            lacking = [node.node_id for node in members if not has_seen(node, done)]
            assert len(lacking) < majority(len(region.nodes)), f"{lacking} lack {done.dot}"


def has_seen(node, done):
    """Return whether a node has a write, or what replaced it."""
    actor, seq = done.dot
    values = node.disk.keys.get((done.incarnation, done.key), ())
    is_applied = node.disk.applied.get(actor, AppliedRanges()).contains(seq)
    return is_applied or any(value.history().covers(actor, seq) for value in values)
