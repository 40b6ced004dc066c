"""What is said to be able to fail is never more than what the files on the drives survive."""

from itertools import combinations, count

from hypothesis import given
from hypothesis import strategies as st

from cluster.core import drive_labels
from cluster.core.drive_labels import Hardware, NodeHardware
from cluster.core.membership import TEXT_CHARS_MAX
from replication.repair.core import failure_margins
from replication.repair.core.drive_sharing import find_sharing
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Goal, Machine


def disk_on(drive):
    return Hardware(frozenset({drive_labels.file_system_name(drive)}))


def sharing_of(drives_by_node, machine_of=lambda _: "machine"):
    nodes = tuple(
        (name, NodeHardware(machine_of(name), disk_on(0), tuple(map(disk_on, sorted(drives)))))
        for name, drives in drives_by_node.items()
    )
    return find_sharing(nodes, frozenset())


def margin_of(drives_by_node, k, sharing):
    """Return the margin of a body that has one piece on each drive of each node."""
    words = (f"{name}/{k}/{n}" for name, drives in drives_by_node.items() for n in drives)
    disk_counts = {name: len(drives) for name, drives in drives_by_node.items()}
    copies = sum(disk_counts.values())
    plan = PiecePlan(
        goal=Goal(disks=copies - 1),
        copies=copies,
        node_copies=1,
        factor=1,
        machines=tuple(Machine(name, (1,) * disks) for name, disks in disk_counts.items()),
        working_disks=disk_counts,
    )
    groups = {frozenset(words): Load(1, 1)}
    tally = Tally(own="a", wanted_copies=copies, groups=groups, live=frozenset(drives_by_node))
    return failure_margins.counted(tally, plan, sharing).disks


def true_margin(drives_by_node, k):
    pieces = [drive for drives in drives_by_node.values() for drive in drives]

    def is_lost_with(failures):
        choices = combinations(set(pieces), failures)
        return any(sum(drive not in dead for drive in pieces) < k for dead in choices)

    return max(0, next(filter(is_lost_with, count())) - 1)


LAYOUTS = st.dictionaries(
    st.sampled_from("abcd"), st.sets(st.integers(1, 6), min_size=1, max_size=3), min_size=1
)


@given(LAYOUTS, st.integers(1, 4))
def test_margin_is_never_above_what_the_shared_drives_survive(layout, k):
    assert margin_of(layout, k, sharing_of(layout)) <= true_margin(layout, k)


@given(LAYOUTS, st.integers(1, 4))
def test_equal_device_numbers_on_different_machines_are_different_drives(layout, k):
    pieces = sum(map(len, layout.values()))
    assert margin_of(layout, k, sharing_of(layout, machine_of=str)) == max(0, pieces - k)


def test_label_of_many_large_raids_fits_into_the_metadata():
    drives = frozenset(drive_labels.drive_name(str(number)) for number in range(60))
    disks = tuple(Hardware(disk_on(number).file_systems, drives) for number in range(60))
    label = drive_labels.to_label(NodeHardware(drive_labels.machine_name("boot"), disks[0], disks))
    assert len(label) <= TEXT_CHARS_MAX
    assert drive_labels.parse(label).disks
