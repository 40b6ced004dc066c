"""Nodes that began alone, and that 0.5.0 has left stuck when they got a neighbour or a standby."""

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.lone_nodes import (
    BUCKET,
    SECONDS,
    lone_node,
    wait_for_encrypted_objects,
    write_encrypted_objects,
)
from tests.helpers.nodes.machines import token_in
from tests.helpers.nodes.released_code import FORMAT_7, code_of

PARK_FAILED_CHANGES = """
from replication.models import Delivery
assert Delivery.objects.filter(cause="sealed").update(state="parked")
"""


def upgrade(*machines):
    for machine in machines:
        machine.install(MANAGE)
        machine.restart()


def test_neighbour_that_never_got_ready_joins_after_the_upgrade(tmp_path):
    with lone_node(code_of(FORMAT_7, tmp_path)) as sites:
        first, key = sites.first, sites.first.printed_key
        write_encrypted_objects(first)
        sites.turn_cluster_on()
        second = sites.start_neighbour_by_seeds()
        wait_until(lambda: "SealError" in second.log, SECONDS, "0.5.0 cannot join")

        upgrade(first, second)

        wait_for_encrypted_objects(second, key)


def test_standby_that_took_over_without_the_key_gets_it_after_the_upgrade(tmp_path):
    with lone_node(code_of(FORMAT_7, tmp_path)) as sites:
        east, key = sites.first, sites.first.printed_key
        write_encrypted_objects(east)
        sites.turn_cluster_on(RS3GW_CLUSTER_TLS="auto")
        token = token_in(east.shell("rs3gw mirror invite"))
        west = sites.start_by_setup("west-1", f"{token} --region eu-west-1")
        wait_until(lambda: "sealed" in str(east.api("GET", "/api/failures")), SECONDS, "a failure")
        west.shell("rs3gw failover promote eu-west-1 --yes")
        with pytest.raises(ClientError, match="InvalidAccessKeyId"):
            west.s3(key).put_object(Bucket=BUCKET, Key="new")
        # By itself, 0.5.0 does that after twelve attempts.
        east.shell(f"rs3gw shell -c '{PARK_FAILED_CHANGES}'")

        upgrade(east, west)

        wait_for_encrypted_objects(west, key)
        west.s3(key).put_object(Bucket=BUCKET, Key="new")
