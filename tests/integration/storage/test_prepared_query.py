"""A prepared query returns what Django returns for it, also after the rows have changed."""

from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.db.models import Exists
from django.forms import model_to_dict

from replication.models import Eviction, Lane, RegionPairing
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared, prepared_exists, prepared_for_arguments
from rs3gw.people.models import Person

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


def test_prepared_exists_follows_the_rows():
    has_pairing = prepared_exists(RegionPairing.objects.filter(region="a"))
    RegionPairing.objects.create(region="b")
    assert has_pairing() is False
    RegionPairing.objects.create(region="a")
    assert has_pairing() is True


def test_query_is_built_once_for_equal_arguments():
    built = []

    @prepared_for_arguments
    def paired(*names):
        built.append(names)
        return RegionPairing.objects.filter(region__in=names).values_list("region", flat=True)

    assert paired("a") == []
    for name in "ab":
        RegionPairing.objects.create(region=name)

    assert (paired("a"), paired("b"), paired()) == (["a"], ["b"], [])
    assert built == [("a",), ("b",), ()]


def test_prepared_query_reads_related_rows_and_chosen_columns(django_assert_num_queries):
    people = prepared(Person.objects.select_related("user").only("shared_name", "user__username"))
    Person.objects.update_or_create({"shared_name": "a"}, user=User.objects.create(username="ann"))

    with django_assert_num_queries(1):
        assert [(one.shared_name, one.user.username) for one in people()] == [("a", "ann")]
