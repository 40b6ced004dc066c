"""Power is lost at each call of a write, of coding, of a repair, and of the way back to copies.

That takes `EVERY_CUT=1`, as in the part `power-cuts`; otherwise a few calls are tried.
"""

import os
from collections import Counter
from functools import partial
from itertools import count

import pytest

from rs3gw.storage.core.pieces import CODED_BYTES_MIN, piece_of
from rs3gw.storage.disks import blobs, body_locations
from tests.simulation.bodies.with_pieces.true_protection import Found, failures_to_lose
from tests.simulation.regions.body_life.power_cuts import Power
from tests.simulation.regions.body_life.storage_nodes import hash_of

TRIES_ALL = bool(os.environ.get("EVERY_CUT"))
STRIDE = 1 if TRIES_ALL else 7
COPIES, PIECES = {1: 3}, {2: 4}
pytestmark = pytest.mark.timeout(1200)
each_layout = pytest.mark.parametrize("disks", [(4,), (2, 2)] if TRIES_ALL else [(4,)], ids=str)


class Life:
    """A region with one large object, of which two disks may fail."""

    def __init__(self, region, patch, form):
        self.region, self.power = region, Power(region, patch)
        self.want(form)
        self.key = region.put(CODED_BYTES_MIN + 1)
        self._reach(form)

    def want(self, form):
        self.region.protect(disks=2, copies_only=form == COPIES)

    def _reach(self, form):
        self.region.wait_for_forms(large=form, small=COPIES)

    def disks_to_lose(self, key):
        paths = [path for path in self.region.files(key) if path.stat().st_size]
        return failures_to_lose([Found("", p.parents[3], piece_of(p.name)) for p in paths], "disk")

    def lose_two_pieces(self):
        for path in self.region.files(self.key)[:2]:
            path.unlink()
        self.region.require_readable()

    def cut_on_the_way_to(self, form, calls):
        """Return whether there were so many calls."""
        before = self.disks_to_lose(self.key)
        was_cut = self.power.cut_during(partial(self._reach, form), calls)
        assert self.disks_to_lose(self.key) >= before, f"lowered at call {calls}"
        self.region.require_readable()
        self.region.wait(2)
        self.region.wait_for(lambda: Counter(p.k for p in self._recorded()) == form)
        self._reach(form)
        return was_cut

    def _recorded(self):
        sha256, found = hash_of(self.region.objects[self.key]), []
        for node in self.region.up:
            with node.entered():
                found += body_locations.files_of([sha256]).get(sha256, ())
        return found


@pytest.fixture
def new_life(region_with_disks):
    with pytest.MonkeyPatch.context() as patch:
        yield lambda disks, form: Life(region_with_disks(*disks), patch, form)


@each_layout
def test_coding_and_the_way_back_keep_the_protection_and_go_on(new_life, disks):
    life = new_life(disks, COPIES)
    for calls in count(STRIDE // 2, STRIDE):
        were_cut = []
        for form in (PIECES, COPIES):
            life.want(form)
            were_cut.append(life.cut_on_the_way_to(form, calls))
        if not any(were_cut):
            break
    assert calls > 20


@each_layout
def test_repair_keeps_the_last_pieces_and_goes_on(new_life, disks):
    life = new_life(disks, PIECES)
    for calls in count(STRIDE // 2, STRIDE):
        life.lose_two_pieces()
        if not life.cut_on_the_way_to(PIECES, calls):
            break
    assert calls > 8


def test_write_to_a_lone_node_is_absent_or_on_three_disks(new_life):
    life, statuses = new_life((4,), COPIES), {}

    @life.power.counting()
    def put(key, text):
        statuses[key] = life.region.s3("PUT", key, body=text).status

    for calls in count():
        key, text = f"cut-{calls}", f"{calls:8}" * 5000
        was_cut = life.power.cut_during(partial(put, key, text), calls)
        if statuses.get(key) == 200 or life.region.s3("HEAD", key).status != 404:
            life.region.objects[key] = text.encode()
            assert life.disks_to_lose(key) == 3, f"at call {calls}"
        if not was_cut:
            break
    assert calls > 8 and statuses[key] == 200
    life.region.require_readable()


def test_cut_finds_pieces_whose_names_were_not_synced(new_life, monkeypatch):
    life = new_life((4,), COPIES)
    monkeypatch.setattr(blobs, "sync_directory", lambda _: None)
    life.want(PIECES)
    with pytest.raises(AssertionError, match="lowered"):
        life.cut_on_the_way_to(PIECES, calls=1000)
