"""Nothing is in sync by default."""

from dataclasses import replace

import pytest

from replication.regions.sync_status.core.in_sync import Evidence, EvidenceAgeLimits, evaluate_sync

LIMITS = EvidenceAgeLimits(compared_seconds=3600, canary_seconds=150)
GOOD = Evidence(compared_age_seconds=100, is_equal=True, canary_age_seconds=10)


def test_link_is_in_sync_only_with_all_three_kinds_of_evidence():
    assert evaluate_sync(GOOD, LIMITS).is_in_sync
    assert not evaluate_sync(Evidence(), LIMITS).is_in_sync


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"waiting": 3, "waiting_seconds": 61.0}, "3 changes are on their way"),
        ({"parked": 1}, "need an operator"),
        ({"compared_age_seconds": None}, "never compared"),
        ({"is_equal": False}, "differed"),
        ({"compared_age_seconds": 3601}, "last compared"),
        ({"canary_age_seconds": None}, "No canary"),
        ({"canary_error": "the disk is full"}, "the disk is full"),
        ({"canary_age_seconds": 151}, "last canary"),
    ],
)
def test_each_missing_piece_of_evidence_is_named(change, reason):
    truth = evaluate_sync(replace(GOOD, **change), LIMITS)
    assert not truth.is_in_sync
    assert len(truth.reasons) == 1
    assert reason in truth.reasons[0]
