"""`RS3GW_PUBLIC_STATUS` opens three status URLs and the metrics for reading, and nothing else."""

import pytest

from cluster import conf
from cluster.core.node import LABEL_SECRETS
from cluster.models import Node
from cluster.services import joining
from replication.models import DestinationKind, Lane
from rs3gw.common import process_state
from rs3gw.s3.accounts import access_keys

OPEN = ["/api/cluster/nodes", "/api/cluster/replication", "/api/cluster/status", "/metrics"]


@pytest.mark.parametrize("path", OPEN)
def test_refusal_says_how_to_log_in_and_how_to_open_the_url(client, node, path):
    answer = client.get(path)

    assert answer.status_code == 401
    assert "curl -u admin" in answer.json()["message"]
    assert "RS3GW_PUBLIC_STATUS=true" in answer.json()["message"]
    assert "RS3GW_PUBLIC_STATUS" not in client.get("/api/cluster/matrix").json()["message"]


@pytest.mark.parametrize("path", OPEN)
def test_open_url_can_only_be_read(client, node, settings, path):
    settings.RS3GW_PUBLIC_STATUS = True

    assert client.get(path).status_code == client.head(path).status_code == 200
    assert client.get(path, headers={"Accept": "text/html"}).status_code == 200
    for method in ("POST", "PUT", "PATCH", "DELETE", "OPTIONS"):
        assert client.generic(method, path).status_code == 401


def test_open_urls_show_no_secret_and_nothing_derived_from_one(client, api, node, settings):
    settings.RS3GW_PUBLIC_STATUS, settings.RS3GW_METRICS_TOKEN = True, "the-token-of-the-scraper"
    key, secret = access_keys.create_access_key()
    joining.start()
    Node.objects.update(metadata={LABEL_SECRETS: "a-fingerprint"})
    Lane.objects.create(
        destination_kind=DestinationKind.REGION, destination="eu", shard=0, last_error="salary.pdf"
    )
    process_state.reset()
    for_staff = [conf.cluster_id(), "a-fingerprint", "salary.pdf"]
    for_nobody = [key.access_key_id, secret, settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET]
    for_nobody.append(settings.RS3GW_METRICS_TOKEN)

    def shown_to(caller):
        text = "".join(caller.get(path).content.decode() for path in OPEN)
        return [one for one in (*for_staff, *for_nobody) if one in text]

    assert shown_to(api) == for_staff
    assert shown_to(client) == []
