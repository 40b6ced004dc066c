"""The main site goes down under load, returns with its data, and takes over again."""

import time
from contextlib import ExitStack

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import SERVE, commands_in, new_regions, token_in, wait_for_level
from tests.helpers.nodes.objects import read
from tests.helpers.nodes.writers import Writers

EAST, WEST = "us-east-1", "eu-west-1"
SECONDS = 60
NOTICE_SECONDS = 30
APP_KEY = ("APPKEY0000000000", "the-secret-of-the-first-app")
LATE_KEY = ("LATEKEY000000000", "the-secret-of-the-second-app")
FAIL_OVER, FAIL_BACK = (f"{script.strip()} --yes" for _, script in commands_in("fail-over.md"))
MIRRORED_SECTIONS = ("buckets", "users", "access_keys")


@pytest.fixture(scope="module")
def machines():
    """One machine at each site of a mirror."""
    with new_regions() as made:
        token = token_in(made[EAST].shell("rs3gw mirror invite"))
        made[WEST].shell(f"rs3gw setup {token} && rs3gw setup {token}")
        yield made


@pytest.fixture
def second_nodes(machines):
    """A second node in each region, which joins after the mirror was accepted."""
    with ExitStack() as stack:
        started = []
        for machine in machines.values():
            started.append(machine.start_another_node())
            stack.callback(started[-1].remove)
        for machine in started:
            machine.wait_until_ready()
        yield started


def add_app(machine, name, key, **bucket_settings):
    """Create a user with a key, and a bucket of the same name."""
    statement = {"Effect": "Allow", "Action": "s3:*", "Resource": f"arn:aws:s3:::{name}*"}
    configuration = {
        "users": {name: {"account_id": "root", "policies": {"own": {"Statement": [statement]}}}},
        "access_keys": {key[0]: {"owner": name, "secret_from_env": "SECRET"}},
        "buckets": {name: bucket_settings},
    }
    body = {"configuration": configuration, "secrets": {"SECRET": key[1]}}
    machine.api("POST", "/api/config/apply/", body)


def keys_in(s3, bucket):
    try:
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        return {row["Key"]: row["ETag"] for page in pages for row in page.get("Contents", [])}
    except ClientError:
        return {}


def state_of(machine, key):
    """Return all that both regions must have in common."""
    s3, configuration = machine.s3(key), machine.api("GET", "/api/config")
    names = [row["Name"] for row in s3.list_buckets()["Buckets"]]
    settings = {section: configuration[section] for section in MIRRORED_SECTIONS}
    return {"keys": {name: keys_in(s3, name) for name in names}, **settings}


def assert_same_state(east, west):
    key = east.printed_key
    try:
        wait_until(lambda: state_of(east, key) == state_of(west, key), SECONDS, "equal regions")
    except AssertionError:
        assert state_of(east, key) == state_of(west, key)


def assert_refuse_writes(machines, main):
    for machine in machines:
        with pytest.raises(ClientError, match=main):
            machine.s3(APP_KEY).put_object(Bucket="orders", Key="refused", Body=b"")


def test_nothing_differs_after_loss_of_main_region_and_fail_back(machines, second_nodes):
    east, west = machines[EAST], machines[WEST]
    east_nodes, west_nodes = (east, second_nodes[0]), (west, second_nodes[1])
    nodes = (*east_nodes, *west_nodes)
    add_app(east, "orders", APP_KEY, history={"days": 7}, quota_bytes=2**30)
    for machine in nodes:
        wait_for_level(machine, "ok")

    def orders_in(region_nodes):
        return {key for one in region_nodes for key in keys_in(one.s3(APP_KEY), "orders")}

    with Writers([machine.s3(APP_KEY) for machine in nodes], "orders") as load:
        wait_until(lambda: len(orders_in(west_nodes)) > 20, SECONDS, "the copy")
        assert_refuse_writes(west_nodes, main=EAST)

        for machine in east_nodes:
            machine.kill()
        noticed_by = time.monotonic() + NOTICE_SECONDS
        arrived = orders_in(west_nodes)
        for machine in west_nodes:
            overview = wait_for_level(machine, "critical", noticed_by - time.monotonic())
            assert EAST in overview["headline"]
        west.shell(FAIL_OVER)
        load.write_more(5)
        assert arrived <= orders_in(west_nodes)
        add_app(west_nodes[1], "invoices", LATE_KEY, history={"days": 3}, quota_bytes=2**20)
        late = west_nodes[1].s3(LATE_KEY)
        late.put_object(Bucket="invoices", Key="first", Body=b"made in the west")

        for machine in east_nodes:
            machine.start(SERVE)
        for machine in east_nodes:
            machine.wait_until_ready()
        wait_until(lambda: keys_in(east.s3(LATE_KEY), "invoices"), SECONDS, "the new bucket")
        wait_for_level(west, "ok")
        assert_refuse_writes(east_nodes, main=WEST)
        east.shell(FAIL_BACK)
        load.write_more(5)

    assert_refuse_writes(west_nodes, main=EAST)
    east.s3(LATE_KEY).put_object(Bucket="invoices", Key="second", Body=b"made in the east")
    for other in nodes[1:]:
        assert_same_state(east, other)
    assert east.api("GET", "/api/config")["buckets"]["invoices"]["quota_bytes"] == 2**20
    differences = f"/api/mirrors/{WEST}/differences"
    wait_until(lambda: not east.api("GET", differences)["different"], SECONDS, "equal accounts")
    for machine in nodes:
        s3 = machine.s3(APP_KEY)
        assert {key: read(s3, "orders", key) for key in load.acknowledged} == load.acknowledged
        wait_for_level(machine, "ok")
