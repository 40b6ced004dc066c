"""After a random history, the node answers as the real MinIO did whose drives it takes over."""

import os
from contextlib import ExitStack
from functools import cache

import pytest

from tests.integration.importing.minio.oracle import old_faults
from tests.integration.importing.minio.oracle.histories import recorded
from tests.integration.importing.minio.oracle.stages import TakeoverDiffers, check_takeover
from tests.integration.importing.minio.takeovers import takeover  # noqa: F401

# ruff: noqa: F811
ON_ONE_DRIVE, WITH_ROOT_OFF, WITH_A_MISSING_DRIVE, OLDEST_AND_OUTDATED = 5, 35, 39, 44
FIXED_SEEDS = (ON_ONE_DRIVE, WITH_ROOT_OFF, WITH_A_MISSING_DRIVE, OLDEST_AND_OUTDATED)
SEEDS = [int(word) for word in os.environ.get("TAKEOVER_SEEDS", "").split()] or FIXED_SEEDS


@pytest.fixture(scope="module")
def recording_of():
    """Return a function that gives the recording of a seed, and runs MinIO once for each seed."""
    with ExitStack() as stack:
        yield cache(lambda seed: stack.enter_context(recorded(seed)))


@pytest.mark.parametrize("seed", SEEDS)
def test_node_answers_like_minio_at_every_stage(takeover, recording_of, seed):
    check_takeover(takeover, recording_of(seed))


@pytest.mark.parametrize(
    ("put_back", "seed", "symptom"),
    [
        (old_faults.trust_the_recorded_shard_number, OLDEST_AND_OUTDATED, "the node 503|damaged"),
        (old_faults.count_too_few_copies_as_deleted, WITH_A_MISSING_DRIVE, "gives the all-clear"),
        (old_faults.ignore_that_root_was_off, WITH_ROOT_OFF, "as minio-root\\s+is allowed"),
    ],
    ids=["shard numbers", "too few copies", "root access"],
)
def test_fixed_seed_finds_an_old_fault(
    takeover, recording_of, monkeypatch, put_back, seed, symptom
):
    recording = recording_of(seed)
    put_back(monkeypatch)
    with pytest.raises(TakeoverDiffers, match=symptom):
        check_takeover(takeover, recording)
