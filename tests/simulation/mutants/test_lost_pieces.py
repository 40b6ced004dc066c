"""The simulation of bodies with pieces finds early drops, counts that are too good, and stalls."""

from collections import Counter

import pytest

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_steps import Decision
from tests.simulation.bodies.with_pieces.piece_keeper import PieceKeeper
from tests.simulation.bodies.with_pieces.piece_schedules import (
    run_one_full_disk,
    run_rival_forms,
    run_schedule,
)

MUTANT_SCHEDULES = 100


def test_schedules_take_every_kind_of_step():
    happened = sum((run_schedule(seed).happened for seed in range(14)), Counter())
    for what in ("fetch", "send", "move", "drop", "delete", "forget", "check", "left"):
        assert happened[what] >= 3, happened
    assert happened["crash with a mark"] >= 3


class IgnoresMarks(PieceKeeper):
    def staying(self, body, files):
        return files


class TrustsItsTable(PieceKeeper):
    def prove(self, body, files):
        yield
        return self.counted(body).keys() & self.staying(body, files)


class CountsFilesInsteadOfDisks(PieceKeeper):
    def holding(self, rows):
        return tuple((piece,) for piece in sorted(rows))


@pytest.mark.parametrize(
    ("kind", "run", "law"),
    [
        (IgnoresMarks, run_rival_forms, "lowered"),
        (TrustsItsTable, run_schedule, "lowered"),
        (CountsFilesInsteadOfDisks, run_schedule, "too good"),
    ],
)
def test_simulation_finds_faulty_node(kind, run, law):
    with pytest.raises(AssertionError, match=law):
        for seed in range(MUTANT_SCHEDULES):
            run(seed, kind)


def readable_is_enough(work, confirmed):
    found = [piece for own in confirmed.values() for piece in own]
    return bool(found) and len(found) >= found[0].k


def no_stopgap(work, to_make=Decision.to_make.func):
    return [] if work.wanted.is_stopgap else to_make(work)


def only_disks_count(group, live, *_):
    return holdings.failures_to_lose(group, live)[0]


@pytest.mark.parametrize(
    ("fault", "run", "law"),
    [
        ((Decision, "is_proven_by", readable_is_enough), run_rival_forms, "lowered"),
        ((Decision, "to_make", property(no_stopgap)), run_one_full_disk, "unprotected"),
        ((Decision, "to_move", None), run_schedule, "misplaced"),
        ((holdings, "copies_in", only_disks_count), run_schedule, "too good"),
    ],
)
def test_simulation_finds_faulty_decision(monkeypatch, fault, run, law):
    monkeypatch.setattr(*fault)
    with pytest.raises(AssertionError, match=law):
        for seed in range(MUTANT_SCHEDULES):
            run(seed)
