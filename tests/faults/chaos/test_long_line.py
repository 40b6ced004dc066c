"""Two sites on a long line that is cut, or whose receiver dies, in the middle of many transfers."""

import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.helpers.line.disturbed_transfers import (
    ARRIVE_SECONDS,
    BUCKET,
    TOTAL_BYTES,
    Backlog,
    wait_for_share,
)
from tests.helpers.line.lines import Line, PacketLine
from tests.helpers.line.sites import create_bucket, mirrored, rs3gw_sites, running
from tests.helpers.nodes.cluster import wait_until


@pytest.fixture
def line():
    with Line(80, mbit=100) as made:
        yield made


def test_backlog_resumes_after_each_cut_and_arrives_whole(line):
    with mirrored(rs3gw_sites(line, is_tls=True), BUCKET) as (near, far):
        with near.paused():
            backlog = Backlog(near, far, random.Random(1))
        for _ in range(3):
            wait_for_share(line, 0.22)
            line.cut()
            assert backlog.check_arrived() > 0
            line.mend()
        backlog.check_complete(line)
    assert line.counts().size_bytes < 1.5 * TOTAL_BYTES


def test_first_copy_survives_a_cut_and_the_death_of_its_receiver(line):
    with running(rs3gw_sites(line)) as (near, far):
        create_bucket(near, BUCKET)
        backlog = Backlog(near, far, random.Random(2))
        near.mirror_to(far)
        wait_for_share(line, 0.25)
        line.cut()
        assert backlog.check_arrived() > 0
        line.mend()
        wait_for_share(line, 0.25)
        far.kill()
        far.start()
        far.wait_until_ready()
        backlog.check_complete(line)


def test_backlog_arrives_whole_after_all_packets_were_dropped_until_a_timeout():
    def scenario():
        with PacketLine() as line, mirrored(rs3gw_sites(line), BUCKET) as (near, far):
            line.shape(80, mbit=100, loss=0.0001)
            with near.paused():
                backlog = Backlog(near, far, random.Random(3))
            wait_until(lambda: any(far.data_dir.glob("blobs/*/*")), ARRIVE_SECONDS, "bodies move")
            line.cut()
            assert backlog.check_arrived() > 0
            wait_until(
                lambda: any(one["last_error"] for one in near.api("GET", "/api/lanes/")["results"]),
                ARRIVE_SECONDS,
                "a request times out",
            )
            line.mend()
            backlog.check_complete(line)

    # The thread stays in the clients' network namespace.
    with ThreadPoolExecutor(1) as pool:
        pool.submit(scenario).result()
