"""A write goes on beside a dead or slow disk or node, and the queue completes its pieces."""

import contextlib
import os
import threading
from pathlib import Path
from unittest.mock import patch

import pytest

from cluster.rpc import peer_threads
from rs3gw.bodies.placing.file_endpoints import WRITE_FILES
from rs3gw.storage.core import erasure_code
from tests.simulation.regions.body_life.client_writes import (
    Write,
    each_layout,
    one_of_each,
    three_nodes,
    wait_until_final,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods

each_notice = pytest.mark.parametrize("ticks", [0, 5], ids=["unnoticed", "noticed"])


def require_completed(region, writes):
    wait_until_final(region, writes)
    with region.without(region.disks[1], region.disks[2]):
        region.require_readable()


@each_layout
@each_notice
def test_write_beside_a_dead_disk_survives_another(region, ticks):
    with region.without(region.disks[-1]):
        region.wait(ticks)
        writes = [write.send() for write in one_of_each(region)]
        assert [write for write in writes if write.survives() < 1] == []
        for write in writes:
            write.publish()
        region.require_readable()
    require_completed(region, writes)


@three_nodes
@each_notice
def test_write_beside_a_dead_node_survives_another(region, ticks):
    region.stop(dead := region.nodes[-1])
    region.wait(ticks)
    writes = [write.send() for write in one_of_each(region)]
    assert [write for write in writes if write.survives("node") < 1] == []
    for write in writes:
        write.publish()
    region.require_readable()
    region.start(dead)
    require_completed(region, writes)


@contextlib.contextmanager
def after_first_segment(fault):
    """Call `fault` once, when a streamed body has its first segment on the disks."""
    encode, coded_bytes, faults = erasure_code.encode, [], [fault]

    def encode_and_count(k, stripe, numbers):
        coded_bytes.append(len(stripe))
        if sum(coded_bytes) > 2**21 and faults:
            faults.pop()()
        return encode(k, stripe, numbers)

    with patch.object(erasure_code, "encode", encode_and_count):
        yield
    assert not faults


@each_layout
def test_disk_dies_in_the_middle_of_a_body(region):
    write, disk = Write(region, "streamed"), region.disks[-1]
    with contextlib.ExitStack() as outage:

        def pull():
            assert list(disk.glob("*/incoming/*"))
            outage.enter_context(region.without(disk))

        with after_first_segment(pull):
            write.send().publish()
        assert write.survives() >= 1, write
    require_completed(region, [write])


@three_nodes
def test_node_dies_in_the_middle_of_a_body(region):
    write, dead = Write(region, "streamed"), region.nodes[-1]
    with after_first_segment(lambda: region.stop(dead)):
        write.send().publish()
    assert write.survives("node") >= 1, write
    region.start(dead)
    require_completed(region, [write])
    pass_grace_periods(region)
    assert not region.temporary_files()


@contextlib.contextmanager
def stuck_writes(disk):
    """The disk takes no bytes until the end. Its threads, and the waits for them, are real."""
    write, is_free = os.pwritev, threading.Event()

    def write_late(descriptor, *rest):
        if Path(f"/proc/self/fd/{descriptor}").readlink().is_relative_to(disk):
            is_free.wait()
        return write(descriptor, *rest)

    with patch.object(os, "pwritev", write_late):
        try:
            yield
        finally:
            is_free.set()


@each_layout
def test_slow_disk_is_left_out(region):
    writes, slow = one_of_each(region), region.disks[-1]
    with stuck_writes(slow):
        for write in writes:
            write.send()
            assert write.survives() >= 1, write
            assert slow.name not in dict(write.places())
    require_completed(region, [write.publish() for write in writes])
    pass_grace_periods(region)
    assert not region.temporary_files()


@three_nodes
@pytest.mark.parametrize("kind", ["small", "streamed"])
def test_slow_node_is_left_out_and_its_late_files_do_no_harm(region, kind):
    write, slow, late = Write(region, kind), region.nodes[-1], []

    def submit(key, work):
        late.append(work) if key[:2] == (slow.name, WRITE_FILES.path) else work()
        return True

    with patch.object(peer_threads.threads, "submit", submit):
        write.send().publish()
    assert late and write.survives("node") >= 1, write
    with write.node.entered():
        for work in late:
            work()
    require_completed(region, [write])
    pass_grace_periods(region)
    assert write.is_final() and not region.temporary_files(), write
