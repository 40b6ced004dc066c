"""Three real quorum nodes: writes of one key keep their order when messages are delayed."""

import os
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from tests.helpers.line.sites import START_SECONDS
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read
from tests.helpers.nodes.tapped_nodes import TappedNodes
from tests.helpers.nodes.wiretap import HoldingTap

SETTINGS = {
    "RS3GW_REPLICATION_MODE": "quorum",
    "RS3GW_HEARTBEAT_TIMEOUT": "120s",
    "RS3GW_WRITE_TIMEOUT": "50s",
}


@pytest.fixture(scope="module")
def three():
    with TappedNodes(HoldingTap) as net:
        first = net.start("node-0", "off", env=SETTINGS)
        first.wait_until_ready()
        others = [net.start(f"node-{n}", "off", seed=first, env=SETTINGS) for n in (1, 2)]
        for node in others:
            node.wait_until_ready()
        yield SimpleNamespace(clients=[node.s3 for node in (first, *others)], taps=net.taps)


@pytest.fixture(params=["plain", "versioned"])
def bucket(three, request):
    name, s3 = f"{request.param}-{os.urandom(4).hex()}", three.clients[0]
    wait_until(lambda: s3.create_bucket(Bucket=name), START_SECONDS, "a majority takes writes")
    if request.param == "versioned":
        s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


def wait_until_shown(s3, bucket, body):
    wait_until(lambda: read(s3, bucket, "k") == body, START_SECONDS, f"a node shows {body}")


def test_write_wins_over_the_unconfirmed_write_that_its_client_has_read(three, bucket):
    """The first write learns of a third, concurrent write only after the second is confirmed."""
    (a, b, c), (to_a, to_b, to_c) = three.clients, three.taps
    first, second, third = (f"{name} in {bucket}".encode() for name in ("1st", "2nd", "3rd"))
    to_a.held_requests |= {second, third}
    to_b.held_requests |= {third}
    to_b.held_responses |= {first}
    to_c.held_requests |= {first}
    to_c.held_responses |= {first}
    with ThreadPoolExecutor() as pool:
        unconfirmed = [pool.submit(a.put_object, Bucket=bucket, Key="k", Body=first)]
        wait_until_shown(b, bucket, first)
        unconfirmed.append(pool.submit(c.put_object, Bucket=bucket, Key="k", Body=third))
        wait_until_shown(c, bucket, third)
        to_c.release(first, only_requests=True)
        wait_until(lambda: first in to_c.answered, START_SECONDS, "the third node has answered")

        b.put_object(Bucket=bucket, Key="k", Body=second)

        to_c.release(first)
        unconfirmed[0].result()
        for tap in three.taps:
            tap.release(first, second, third)
        unconfirmed[1].result()
    assert [read(s3, bucket, "k") for s3 in three.clients] == [second] * 3


def test_concurrent_writes_of_one_key_all_succeed_and_the_next_write_wins(three, bucket):
    def write(number):
        three.clients[number % 3].put_object(Bucket=bucket, Key="k", Body=b"%d" % number)

    with ThreadPoolExecutor(6) as pool:
        for turn in range(10):
            list(pool.map(write, range(6)))
            write(100 + turn)
            assert {read(s3, bucket, "k") for s3 in three.clients} == {b"%d" % (100 + turn)}
