"""No fault of a piece or of the coding gives wrong bytes, or costs the last whole copy."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from rs3gw.storage.core import erasure_code
from tests.simulation.regions.body_life.piece_damage import flip, put_coded

FORMAT_PAGE = Path(__file__).parents[3] / "docs/internals/piece-format.md"


DAMAGE = {
    "flipped bit": lambda path, _: flip(path, -100),
    "cut short": lambda path, _: path.write_bytes(path.read_bytes()[:-9]),
    "deleted": lambda path, _: path.unlink(),
    "of another body": lambda path, other: path.write_bytes(other.read_bytes()),
}


@pytest.fixture
def region(region_with_disks, request):
    region = region_with_disks(*getattr(request, "param", [4]))
    region.protect(disks=2)
    region.wait()
    return region


def contents(region):
    return {
        path.name: hash(path.read_bytes()) for key in region.objects for path in region.files(key)
    }


@pytest.mark.parametrize("region", [[4], [2, 2]], indirect=True, ids=["1 node", "2 nodes"])
def test_two_damaged_pieces_are_read_around_and_made_again(region):
    other, *keys = put_coded(region, 1 + len(DAMAGE))
    before = contents(region)
    for key, damage in zip(keys, DAMAGE.values(), strict=True):
        for pair in zip(region.files(key)[:2], region.files(other), strict=False):
            damage(*pair)
    region.require_readable()
    region.wait_for(lambda: contents(region) == before)


def test_scrub_finds_damage_that_no_read_meets(region):
    [key], before = put_coded(region), contents(region)
    flip(region.files(key)[3], 1000)
    flip(region.files(key)[0], 9)
    region.up[0].api("POST", "cluster/healing/jobs/", {"kind": "scrub"})
    region.wait_for(lambda: contents(region) == before)


def test_three_pieces_damaged_in_different_stripes_are_repaired(region):
    [key], before = put_coded(region), contents(region)
    for path, position in zip(region.files(key), (100, 300_000, -100), strict=False):
        flip(path, position)
    region.require_readable()
    region.wait_for(lambda: contents(region) == before)


def test_too_few_pieces_give_an_error_and_stay(region):
    [key] = put_coded(region)
    with region.without(*region.disks[:3]):
        region.wait(12)
        assert region.s3("GET", key).status == 503
        assert region.form(key) == {2: 1}
    region.require_readable()


@pytest.mark.parametrize("number", [0, 3], ids=["data", "parity"])
def test_whole_copies_stay_while_a_piece_is_wrong_despite_its_sums(
    region_with_disks, monkeypatch, number
):
    """The block goes wrong after the check in memory, so only reading it back can show that."""
    encode, faults = erasure_code.encode_checked, [number]

    def encode_wrongly(*arguments):
        blocks = encode(*arguments)
        return blocks | {faults.pop(): bytes(len(blocks[number]))} if faults else blocks

    region = region_with_disks(4)
    key = region.put()
    monkeypatch.setattr(erasure_code, "encode_checked", encode_wrongly)
    region.protect(disks=2)
    region.wait_for_forms(large={2: 4}, small={})
    assert [name[64:68] for name in region.up[0].files("quarantine")] == [f".2.{number}"]
    with region.without(*(path.parents[3] for path in region.files(key)[1:3])):
        region.require_readable()


def test_program_in_the_manual_decodes_pieces(region):
    [key] = put_coded(region)
    flip(region.files(key)[1], 100)
    flip(region.files(key)[2], 15)
    region.files(key)[0].write_bytes(b"")
    program = re.search(r"```python\n(.*?)```", FORMAT_PAGE.read_text(), re.DOTALL)[1]
    printed = subprocess.check_output([sys.executable, "-c", program, *region.files(key)])
    assert hash(printed) == hash(region.objects[key])
    too_few = subprocess.run(
        [sys.executable, "-c", program, *region.files(key)[:3]], capture_output=True
    )
    assert too_few.stderr == b"Stripe 0 needs 2 intact blocks, and has 1.\n"
