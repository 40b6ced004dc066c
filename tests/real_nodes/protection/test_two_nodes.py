"""Two nodes survive any two disks too, also those of both indexes."""

import os
from contextlib import ExitStack

import pytest

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import HOSTS, Machine
from tests.helpers.nodes.objects import different_keys, put_many

pytestmark = pytest.mark.timeout(900)
SECONDS = 180


def write(machine, key, prefix):
    bodies = {f"{prefix}/{size}": os.urandom(size) for size in (900, 70_000, 700_000)}
    put_many(machine.s3(key), "photos", bodies)
    return bodies


def test_both_recover_with_the_writes_that_only_one_had(disks):
    with ExitStack() as stack:
        first, own_disks = Machine("east-1"), [disks.new(2), disks.new(2)]
        stack.callback(first.remove)
        first.start_region(f"--disks {own_disks[0]}")
        first.wait_until_ready()
        second, key = first.start_another_node(2, f"--disks {own_disks[1]}"), first.printed_key
        stack.callback(second.remove)
        second.wait_until_ready()
        first.s3(key).create_bucket(Bucket="photos")
        first.shell("rs3gw protection set --disks 2 --yes --wait")
        bodies, first_log = write(first, key, "both"), first.log
        second.kill()
        bodies |= write(first, key, "unsent")

        first.erase(), second.erase()
        (first.home / "log").write_text(first_log.partition("serving on")[0])
        for machine, paths in zip((first, second), own_disks, strict=True):
            flags = f"--disks {paths} --address {HOSTS[machine.name]}"
            machine.start(f"rs3gw setup --recover {flags} --systemd")

        for machine in (first, second):
            machine.wait_until_ready()
            assert "needs no confirmation" in machine.log
            bodies |= write(machine, key, machine.name)
        first.shell("rs3gw protection set --disks 2 --yes --wait")
        for s3 in (first.s3(key), second.s3(key)):
            wait_until(lambda s3=s3: not different_keys(s3, "photos", bodies), SECONDS, "all")
