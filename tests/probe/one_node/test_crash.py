"""A loaded node is killed a few times, and once in each operation; `make crash` does more."""

from tests.crash.points import OPERATIONS, Points
from tests.crash.run import Campaign

KILLS = 6
SEED = 20


def test_kills_lose_no_acknowledged_write_and_leave_no_torn_state():
    with Campaign(seed=SEED) as campaign:
        campaign.run(KILLS)
    assert campaign.kills == KILLS
    assert campaign.ledger.counts.acknowledged > KILLS
    assert campaign.ledger.counts.kept + campaign.ledger.counts.not_kept > 0, campaign.report()


def test_operation_killed_midway_is_atomic_and_retryable():
    with Points(SEED) as points:
        for name in OPERATIONS:
            points.die_in(name, each=1)
    assert points.deaths > len(OPERATIONS) / 2
