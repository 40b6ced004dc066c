"""Faults make a destination not in sync; checks that have not run are only noted."""

from dataclasses import replace

import pytest

from replication.regions.sync_status.core.in_sync import Evidence, EvidenceAgeLimits, evaluate_sync

LIMITS = EvidenceAgeLimits(compared_seconds=3600, canary_seconds=150)
GOOD = Evidence(compared_age_seconds=100, is_equal=True, canary_age_seconds=10)


@pytest.mark.parametrize(
    ("change", "note"),
    [
        ({"compared_age_seconds": None, "is_equal": False}, "Not compared yet"),
        ({"compared_age_seconds": 3601}, "last compared"),
        ({"canary_age_seconds": None}, "No canary"),
        ({"canary_age_seconds": 151}, "last canary"),
    ],
)
def test_check_not_yet_run_adds_note_but_destination_stays_in_sync(change, note):
    truth = evaluate_sync(replace(GOOD, **change), LIMITS)
    assert truth.is_in_sync
    assert note in " ".join(truth.notes)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"waiting": 3, "waiting_seconds": 61.0}, "3 changes are on their way"),
        ({"parked": 1}, "needs an operator"),
        ({"is_equal": False}, "differed"),
        ({"canary_error": "the disk is full"}, "the disk is full"),
        ({"obstacles": ("eu does not answer.",)}, "does not answer"),
    ],
)
def test_each_fault_marks_destination_out_of_sync_with_its_reason(change, reason):
    truth = evaluate_sync(replace(GOOD, **change), LIMITS)
    assert not truth.is_in_sync
    assert len(truth.reasons) == 1
    assert reason in truth.reasons[0]
