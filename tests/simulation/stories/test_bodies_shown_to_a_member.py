"""A body that a paired region has shown to one node counts at every node, for that region only."""

import hashlib

import pytest

from replication.log.receiving import body_possession
from rs3gw.storage.disks import shown_bodies
from tests.simulation.regions.sites import EU


@pytest.mark.parametrize("region", [(1, 1, 1)], indirect=True)
def test_member_vouches_only_for_the_body_and_the_region_that_it_has_seen(region):
    shown, other = (hashlib.sha256(text).hexdigest() for text in (b"shown", b"other"))
    bodies = [(shown, 50_000), (other, 50_000)]
    receiver, asked = region.up[:2]
    with receiver.entered():
        shown_bodies.add(EU, shown)

    with asked.entered():
        assert body_possession.not_shown(EU, bodies) == {other}
        assert body_possession.not_shown("ap-south-1", bodies) == {shown, other}

    region.stop(receiver)
    with asked.entered():
        assert body_possession.not_shown(EU, bodies) == {shown, other}
