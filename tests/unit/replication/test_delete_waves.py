"""Which waves of deletes are usual in a bucket of 7,000 objects."""

import pytest

from replication.regions.kept_deletes.core.waves import DAY_MS, Arrivals, Tally, Wave, usual_limit


def wave(day, deletes=0, **tally):
    at_ms = day * DAY_MS
    arrivals = Arrivals(bucket="b", owner="o", region="r", began_ms=at_ms, last_ms=at_ms, keep_ms=1)
    return Wave(name=str(day), arrivals=arrivals, tally=Tally(older=deletes, **tally))


@pytest.mark.parametrize(
    ("earlier", "limit"),
    [
        ([], 1750),
        ([wave(29, 5)], 1750),
        ([wave(1, 5)], 15),
        ([wave(1, 1000)], 3000),
        ([wave(1, 3000)], 3500),
        ([wave(1, 5), wave(2, 6000, is_unusual=True)], 15),
    ],
)
def test_limit_follows_the_ordinary_waves(earlier, limit):
    assert usual_limit(wave(30), earlier, objects=7000, has_own_limit=False) == limit
