"""A prepared query returns what Django returns for it, also after the rows have changed."""

from datetime import timedelta

import pytest
from django.db.models import Exists
from django.forms import model_to_dict

from replication.models import Eviction, Lane, RegionPairing
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared

pytestmark = pytest.mark.django_db


def test_prepared_query_converts_dates_json_and_annotations():
    lanes = prepared(Lane.objects.annotate(is_evicted=Exists(Eviction.objects.all())))
    pairings = prepared(RegionPairing.objects.filter(region__startswith="eu"))
    assert (lanes(), pairings()) == ([], [])

    until = clock.utcnow() + timedelta(hours=1)
    Lane.objects.create(destination_kind="member", destination="b", shard=0, lease_until=until)
    RegionPairing.objects.create(region="eu-west-1", shares={"users": 7})
    RegionPairing.objects.create(region="us-east-2")

    [lane] = lanes()
    assert model_to_dict(lane) == model_to_dict(Lane.objects.get())
    assert lane.lease_until == until
    assert lane.is_evicted is False
    assert [(one.region, one.shares) for one in pairings()] == [("eu-west-1", {"users": 7})]


def test_prepared_values_list_keeps_order_and_limit():
    last = prepared(RegionPairing.objects.order_by("-region").values_list("shares", "region")[:2])
    for name in "abc":
        RegionPairing.objects.create(region=name, shares={name: 1})

    assert last() == [({"c": 1}, "c"), ({"b": 1}, "b")]
