"""Concurrent changes of one user at different nodes, as from Terraform behind a load balancer."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.s3.iam.iam_clients import new_policy
from tests.integration.s3.sample_policies import READ

# On a loaded machine a node may count as down, and is then not waited for.
pytestmark = pytest.mark.slow


def test_no_concurrent_attachment_is_lost(clusters):
    region = clusters.get(
        topology="us-east-1:2", mode="async", settings={"RS3GW_WEB_PROCESSES": "1"}
    )
    clients = [region.s3(node, service="iam") for node in region.nodes]
    clients[0].create_user(UserName="ci")

    def attach(number):
        arn = new_policy(clients[number % 2], f"p{number}", READ)
        clients[1 - number % 2].attach_user_policy(UserName="ci", PolicyArn=arn)

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(attach, range(20)))

    for client in clients:
        assert len(client.list_attached_user_policies(UserName="ci")["AttachedPolicies"]) == 20
