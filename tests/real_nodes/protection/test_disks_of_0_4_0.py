"""The pieces and the backups of the index that 0.4.0 has written open as they are."""

import os
import shutil
import time
from contextlib import ExitStack
from datetime import datetime

import pytest

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.machines import SERVE, Machine
from tests.helpers.nodes.objects import different_keys, put_many
from tests.helpers.nodes.released_code import FORMAT_6, FORMAT_8, code_of
from tests.real_nodes.backups.object_kinds import all_versions, fill

pytestmark = pytest.mark.timeout(900)
SECONDS, CODED_BYTES = 180, 700_000


@pytest.fixture
def cleanup(disks):
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def old_machine(request, cleanup, tmp_path):
    machine = Machine(
        "east-1", manage=code_of(getattr(request, "param", FORMAT_6), tmp_path / "code")
    )
    cleanup.callback(machine.remove)
    return machine


def pieces_on(paths):
    """Return the inode of each piece, which changes if the piece is written again."""
    return {piece: piece.stat().st_ino for disk in paths for piece in disk.glob("*/pieces/*/*.2.?")}


def disks_with_backup(paths, *, after):
    return {
        disk
        for disk in paths
        for head in disk.glob("*/index/*.rs3gw-region")
        if datetime.fromisoformat(head.name[:16]).timestamp() >= int(after)
    }


def copy_disks(originals, disks):
    """Return new disks with the same files, as `--disks` takes them."""
    return ",".join(shutil.copytree(one, disks.new(1), dirs_exist_ok=True) for one in originals)


def test_lone_node_is_upgraded_or_recovered_from_two_of_its_disks(old_machine, disks, cleanup):
    machine, protect = old_machine, "rs3gw protection set --disks 2 --yes --wait"
    machine.start_region(f"--disks {disks.new(4)}")
    machine.wait_until_ready()
    four, s3 = list(disks.working), machine.s3(key := machine.printed_key)
    fill(s3, sizes=(0, 500, 70_000, CODED_BYTES))
    before = all_versions(s3)
    machine.shell(f"{protect}\nrs3gw backup disk-key > disk.key")
    wait_until(lambda: len(disks_with_backup(four, after=0)) == 3, SECONDS, "the index's backup")
    machine.kill()
    pieces, copies = pieces_on(four), copy_disks(four[2:], disks)
    assert len(pieces) >= 20

    machine.install(MANAGE)
    machine.shell("rs3gw check --upgrade")
    upgraded_at = time.time()
    machine.start(SERVE)
    machine.wait_until_ready()
    assert all_versions(s3) == before
    s3.put_object(Bucket="busy", Key="new", Body=os.urandom(CODED_BYTES))
    after = all_versions(s3)
    machine.shell(protect)
    wait_until(lambda: len(disks_with_backup(four, after=upgraded_at)) == 3, SECONDS, "a new one")
    assert pieces.items() < pieces_on(four).items()
    disks.destroy(*four[:2])
    assert all_versions(s3) == after
    machine.kill()
    disks.destroy(*four[2:])

    spare = Machine("east-1", first=machine)
    cleanup.callback(spare.remove)
    # A first start with an empty database must leave the disks as they are.
    serve = f"RS3GW_BODY_DIRS={copies} RS3GW_BIND_ADDR=127.0.0.1:{spare.port} rs3gw serve"
    assert "--recover" in spare.shell(f"! {serve} 2>&1")
    flags = f"--disks {copies} --key-file {machine.folder}/disk.key --address 10.0.0.5 --systemd"
    spare.start(f"rs3gw setup --recover {flags}")
    spare.wait_until_ready()
    assert all_versions(spare.s3(key)) == before and "kept no journal" in " ".join(
        spare.log.split()
    )


# A running node works only beside the last release.
@pytest.mark.parametrize("old_machine", [FORMAT_8], indirect=True, ids=["last"])
def test_both_releases_code_and_read_bodies_together(old_machine, disks, cleanup):
    first, bodies = old_machine, {}
    first.start_region(f"--disks {disks.new(1)} --write-mode quorum")
    first.wait_until_ready()
    machines, key = [first], first.printed_key
    for number in (2, 3):
        machines.append(first.start_another_node(number, f"--disks {disks.new(1)}"))
        cleanup.callback(machines[-1].remove)
    for machine in machines:
        machine.wait_until_ready()
    first.s3(key).create_bucket(Bucket="photos")

    def write_and_code():
        for machine in machines:
            new = {str(len(bodies)): os.urandom(CODED_BYTES)}
            put_many(machine.s3(key), "photos", new)
            bodies.update(new)
        first.shell("rs3gw protection set --disks 1 --nodes 1 --yes --wait")
        assert [len(pieces_on([disk])) for disk in disks.working] == [len(bodies)] * 3

    write_and_code()
    pieces = pieces_on(disks.working)
    first.install(MANAGE)
    first.restart()
    write_and_code()

    assert pieces.items() < pieces_on(disks.working).items()
    machines.pop().kill()
    for machine in machines:
        assert different_keys(machine.s3(key), "photos", bodies) == []
