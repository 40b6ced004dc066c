"""Which waves of deletes are usual in a bucket of 7,000 objects."""

import pytest

from replication.regions.delete_guard.core import GuardLimits
from replication.regions.kept_deletes.core.waves import (
    DAY_MS,
    Arrivals,
    Tally,
    Wave,
    objects_that_matter,
    usual_limit,
)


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


@pytest.mark.parametrize("percent", [0, 0.3, 10, 100])
@pytest.mark.parametrize("earlier", [[], [wave(1, 5)], [wave(1, 1000)]])
def test_further_objects_do_not_change_the_verdict(percent, earlier):
    limits, deletes = GuardLimits(count=100, percent=percent, window_seconds=1), 777

    def is_unusual(objects):
        usual = usual_limit(wave(30), earlier, objects=objects, has_own_limit=False)
        return deletes > max(limits.allowed(objects), usual)

    assert is_unusual(objects_that_matter(deletes, percent)) == is_unusual(10**9)
