"""Concurrent changes of one user at different nodes, as from Terraform behind a load balancer."""

from concurrent.futures import ThreadPoolExecutor

from tests.integration.s3.iam.iam_clients import new_policy
from tests.integration.s3.sample_policies import READ


def test_no_concurrent_attachment_is_lost(pair):
    clients = [pair.s3(node, service="iam") for node in pair.nodes]
    clients[0].create_user(UserName="ci")

    def attach(number):
        arn = new_policy(clients[number % 2], f"p{number}", READ)
        clients[1 - number % 2].attach_user_policy(UserName="ci", PolicyArn=arn)

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(attach, range(20)))

    for client in clients:
        assert len(client.list_attached_user_policies(UserName="ci")["AttachedPolicies"]) == 20
