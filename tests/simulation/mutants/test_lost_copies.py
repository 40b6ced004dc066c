"""The simulation of bodies finds nodes that drop too early, count too well, or never repair."""

from collections import Counter

import pytest

from rs3gw.bodies.core.node_room import Room
from tests.simulation.bodies.fault_schedules import run_rival_drops, run_schedule, run_tight_rebuild
from tests.simulation.bodies.keeper import Keeper

MUTANT_SCHEDULES = 60


def test_schedules_take_every_kind_of_step():
    happened = sum((run_schedule(seed).happened for seed in range(20)), Counter())
    for what in ("fetch", "send", "move", "drop", "delete", "forget", "check", "left"):
        assert happened[what] >= 5, happened
    assert happened["crash with a mark"] >= 5


class IgnoresMarks(Keeper):
    def prove(self, body):
        yield
        return not self.is_leaving and self.read(body)


class ReadsDiskBeforeMarks(Keeper):
    def prove(self, body):
        is_intact = self.read(body)
        yield
        return is_intact and not self.is_leaving and body not in self.marks


class TrustsItsTable(Keeper):
    def prove(self, body):
        yield
        return not self.is_leaving and body not in self.marks and body in self.table()


class ConfirmsWhileLeaving(Keeper):
    def prove(self, body):
        yield
        return body not in self.marks and self.read(body)


class CountsFailedDisk(Keeper):
    def unreported(self):
        return 0


class CountsDamagedFile(Keeper):
    def table(self):
        return {body for body, disk in self.rows.items() if not disk.is_reported}


@pytest.mark.parametrize(
    ("kind", "run", "law"),
    [
        (IgnoresMarks, run_rival_drops, "lowered"),
        (ReadsDiskBeforeMarks, run_rival_drops, "lowered"),
        (TrustsItsTable, run_schedule, "lowered"),
        (ConfirmsWhileLeaving, run_schedule, "lowered"),
        (CountsFailedDisk, run_schedule, "too good"),
        (CountsDamagedFile, run_schedule, "too good"),
    ],
)
def test_simulation_finds_faulty_node(kind, run, law):
    with pytest.raises(AssertionError, match=law):
        for seed in range(MUTANT_SCHEDULES):
            run(seed, kind)


def test_simulation_finds_nodes_that_rely_on_reported_room(monkeypatch):
    monkeypatch.setattr(Room, "certain_bytes", Room.rebuild_bytes)
    with pytest.raises(AssertionError, match="unprotected"):
        for seed in range(MUTANT_SCHEDULES):
            run_tight_rebuild(seed)
