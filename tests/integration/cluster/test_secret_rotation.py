"""The cluster secret is rotated in steps that wait for all members."""

import io
import sys

import pytest
from django.contrib.auth.models import User
from django.urls import reverse

from cluster import conf, selectors
from cluster.core.signing_secrets import SecretUsage
from cluster.models import ClusterSecret, Node
from cluster.services import secret_rotation
from rs3gw.common.environment import join_grant
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.cluster.peer_caller import PeerCaller
from tests.unit.cluster.nodes import record


def run_command(*args):
    out = io.StringIO()
    call_rs3gw("cluster_secret", *args, stdout=out)
    return out.getvalue()


def ping(secret):
    """Return the status that node-2 is answered when it signs with a secret."""
    selectors.invalidate_cache()
    answer = PeerCaller("node-2", secret).send("GET", "/_cluster/ping")
    return answer.status_code if answer.status_code == 200 else answer.json()["code"]


def test_secret_rotation_waits_for_all_members_at_each_step(seeded, ticker, settings):
    (peer,) = seeded("node-2")
    old = settings.RS3GW_CLUSTER_SECRET
    assert "All members sign with RS3GW_CLUSTER_SECRET" in run_command("status")

    def peer_says(use):
        metadata = {"rs3gw.secrets": use.to_label()}
        peer.learn(record("node-2", peer.own.incarnation + 1, metadata=metadata))
        ticker.run(2)  # One to hear it, one to act on it.

    run_command("rotate")
    newest = secret_rotation.progress().newest
    first = ClusterSecret.objects.exclude(name=newest).get().name
    told = [data["sections"]["secrets"] for _, data in peer.received if "sections" in data]
    assert {each["name"] for each in told[-1]} == {first, newest}
    assert old not in str(told)
    with pytest.raises(CommandFailed, match="not finished"):
        run_command("rotate")

    ticker.gossip()
    assert conf.keys.signing() == old, "node-2 does not have the new one yet"
    assert peer.table.get("node-1").facts.metadata["rs3gw.secrets"] == f"{newest} {first}"

    peer_says(SecretUsage(newest, first))
    new = conf.keys.signing()
    assert new != old
    assert (ping(old), ping(new)) == (200, 200)
    assert ["node-2", "yes", first] in [line.split() for line in run_command("status").splitlines()]

    peer_says(SecretUsage(newest, newest))
    assert ping(old) == 200, "a request may be on its way"
    ClusterSecret.objects.filter(name=first).update(ends_at_ms=1)
    assert (ping(old), ping(new), ping("x" * 64)) == ("SecretReplaced", 200, "NotAPeer")
    assert "The rotation is finished" in run_command("status")


def test_rotation_replaces_a_secret_that_is_dated_in_the_future(seeded):
    seeded()
    early = secret_rotation.rotate(author="")
    secret_rotation.progress()
    secret_rotation.run_rotation_step()
    ClusterSecret.objects.filter(name=early.name).update(made_at_ms=2 * early.made_at_ms)
    ClusterSecret.objects.exclude(name=early.name).update(ends_at_ms=1)
    assert secret_rotation.rotate(author="").name == secret_rotation.progress().newest


def test_secret_can_be_rotated_in_admin_and_by_rest(seeded, client):
    seeded("node-2")
    client.force_login(User.objects.create_superuser("root"))
    page = reverse("admin:cluster_node_changelist")
    chosen = {"action": "replace_secret", "_selected_action": [Node.objects.first().node_id]}

    assert "Waiting for node-1, node-2" in client.post(page, chosen, follow=True).content.decode()
    found = client.get("/api/cluster/secret").json()
    assert found["made_by"] == "root on node-1"
    assert client.post("/api/cluster/secret").status_code == 409
    client.force_login(User.objects.create_user("someone"))
    assert client.post("/api/cluster/secret").status_code == 403


def test_node_that_missed_rotation_accepts_secret_manually(seeded, settings, monkeypatch):
    seeded()
    run_command("rotate")
    carried = run_command("export")
    ClusterSecret.objects.all().delete()
    selectors.read_fresh_snapshot()
    assert conf.keys.signing() == settings.RS3GW_CLUSTER_SECRET

    monkeypatch.setattr(sys, "stdin", io.StringIO(carried))
    run_command("take")
    assert conf.keys.signing() != settings.RS3GW_CLUSTER_SECRET
    for text in ("nonsense", "[]", '[{"name": "abcdefgh", "sealed": "v1.x"}]'):
        monkeypatch.setattr(sys, "stdin", io.StringIO(text))
        with pytest.raises(CommandFailed, match="cluster-secret export"):
            run_command("take")


def test_node_joined_by_token_signs_with_granted_secret(settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    later = "l" * 64
    given = join_grant.Grant(
        region="us-east-1",
        cluster_id=conf.cluster_id(),
        sealed_secret="",
        seed_nodes=(),
        sealed_signing=join_grant.seal(later, settings.SECRET_KEY),
    )
    join_grant.save(tmp_path, given)
    conf.clear_cache()
    assert conf.keys.signing() == later
