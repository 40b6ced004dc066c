"""What IAM has made is mirrored, and survives a fail-over, a rebuild and a restore."""

import pytest
from django.db import connection

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    Region,
    mirror,
    repair,
    restore,
    synchronize,
    work,
)
from tests.integration.s3.sample_policies import READ
from tests.simulation.regions.sites import SECRET, key_of

ALICE = key_of("alice"), SECRET


@pytest.fixture
def key(regions):
    """The key of a user that may read books/a, by the managed policy of its group."""
    us, eu = regions
    assert us.put("books") == us.put("books/a", "text") == 200
    mirror(us, eu)
    us.iam(ALICE, "CreateUser", UserName="ci")
    us.iam(ALICE, "CreateGroup", GroupName="apps")
    us.iam(ALICE, "AddUserToGroup", GroupName="apps", UserName="ci")
    arn = us.iam(ALICE, "CreatePolicy", PolicyName="read", PolicyDocument=READ).element(".//Arn")
    us.iam(ALICE, "AttachGroupPolicy", GroupName="apps", PolicyArn=arn)
    made = us.iam(ALICE, "CreateAccessKey", UserName="ci")
    work(us, eu)
    return made.element(".//AccessKeyId"), made.element(".//SecretAccessKey")


def read(region, key):
    return region.s3(key[0], "GET", "/books/a", secret=key[1]).status


def test_standby_only_revokes_keys_and_a_restored_region_learns_that(regions, key, network):
    us, eu = regions
    backup, refused = us.back_up(), eu.iam(ALICE, "CreateUser", UserName="other")
    assert (refused.status, read(eu, key)) == (503, 200)
    assert f"standby of {US}" in refused.element(".//Message")

    eu.iam(ALICE, "UpdateAccessKey", UserName="ci", AccessKeyId=key[0], Status="Inactive")
    work(eu, us)
    assert read(us, key) == read(eu, key) == 403

    us = restore(network, us, backup)
    synchronize(us)
    synchronize(eu)
    repair(us, eu, rounds=2)
    assert read(us, key) == 403
    assert us.iam(ALICE, "GetGroup", GroupName="apps").element(".//UserName") == "ci"


def test_new_main_region_takes_changes_and_refills_a_rebuilt_one(regions, key, network, tmp_path):
    us, eu = regions
    arn = us.iam(ALICE, "GetUser", UserName="ci").element(".//Arn")
    del network.sites[US]
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    assert eu.iam(ALICE, "UpdateUser", UserName="ci", NewUserName="ci2").status == 200

    empty = Region(US, tmp_path / "empty", connection.connection).set_up()
    us = network.sites[US] = empty.cloned(tmp_path / "rebuilt")
    us.api("POST", "mirrors/join", {"token": eu.api("POST", "mirrors/invite")["token"]})
    repair(us, eu, rounds=3)

    assert read(us, key) == 200
    assert us.iam(ALICE, "GetUser", UserName="ci2").element(".//Arn") == f"{arn}2"
