"""Each of these stories passes, and fails once the fault of its name is put back."""

from pathlib import Path

import pytest

from tests.life.from_pytest import failures, live
from tests.life.old_faults import FAULTS

HERE = Path(__file__).parent
pytestmark = pytest.mark.timeout(3600)


def test_stories_keep_all_laws(tmp_path):
    assert failures(live(tmp_path, sorted(HERE.glob("*.txt")))) == {}


@pytest.mark.parametrize("name", FAULTS)
def test_story_finds_its_fault(tmp_path, name):
    outcome = live(tmp_path, [HERE / f"{name}.txt"], "--put-back", name)[name]
    assert outcome.law == FAULTS[name].law, outcome.failure
