"""The same steps and laws hold with real threads, TCP and TLS, under three clients."""

import pytest

from tests.life.from_pytest import HERE, failures, live


@pytest.mark.timeout(7200)
@pytest.mark.parametrize(
    ("tour", "database"), [("three_nodes", "sqlite"), ("growth", "postgresql")]
)
def test_tour_keeps_all_laws(tmp_path, tour, database):
    assert failures(live(tmp_path, [HERE / "tours" / f"{tour}.txt"], "--on", database)) == {}
