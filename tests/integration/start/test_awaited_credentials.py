"""A node with seeds creates a login or key only when the answers show that its region is new."""

import json
from dataclasses import asdict, replace

import pytest
from django.contrib.auth.models import User

from cluster.errors import PeerRefused
from cluster.transport import PeerClient, PeerResponse, PeerUnreachable
from rs3gw.common import identity, process_state
from rs3gw.s3.accounts import first_credentials
from rs3gw.s3.accounts.core.first_creator import Credential, Holding, Report
from rs3gw.s3.models import AccessKey
from rs3gw.start import awaited_credentials, first_key, first_login

EMPTY = Report(node_id="b", address="b:9001", seeds=[], login=Holding.AWAITED, key=Holding.AWAITED)


@pytest.fixture
def peers(db, settings, monkeypatch):
    """What other addresses answer to a new node that has the lowest address and one seed."""
    settings.RS3GW_CLUSTER_ENABLED = settings.RS3GW_HAS_OWN_KEY = True
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR, settings.RS3GW_CLUSTER_SEED_NODES = "a:9001", ["b:9001"]
    answers = {}

    def request(client, *_, **__):
        answer = answers.get(client.address, PeerUnreachable())
        if isinstance(answer, Exception):
            raise answer
        return PeerResponse(200, None, json.dumps(asdict(answer)).encode())

    monkeypatch.setattr(PeerClient, "request", request)
    process_state.reset()
    identity.ensure()
    assert first_login.ensure_admin() == ("", "")
    assert first_key.ensure(("", ""), may_defer=True) == first_key.FirstKey()
    return answers


@pytest.mark.parametrize("credential", Credential)
@pytest.mark.parametrize(
    ("answer", "text", "goes_on_waiting"),
    [
        (PeerUnreachable(), "waits for b:9001", True),
        (replace(EMPTY, seeds=["c:9001"]), "waits for c:9001", True),
        (PeerRefused("b:9001", 404, b"<html>Not a node</html>"), "waits for b:9001", True),
        (PeerRefused("b:9001", 404, b""), "waits for b:9001", True),
        (EMPTY, "in the output of b (b:9001)", True),
        (replace(EMPTY, login=Holding.NONE, key=Holding.NONE), "Create one with `rs3gw", False),
    ],
    ids=["silent", "silent seed of a seed", "other server", "too old", "other is chosen", "nobody"],
)
def test_node_creates_nothing_and_says_why(peers, credential, answer, text, goes_on_waiting):
    peers["b:9001"] = answer

    assert text in awaited_credentials.advance(credential, first_credentials.ask_region())
    assert first_credentials.is_awaited(credential) == goes_on_waiting
    assert not User.objects.exists() and not AccessKey.objects.exists()


def test_login_that_was_made_by_hand_ends_the_wait(peers):
    User.objects.create_superuser("ann")
    awaited_credentials.advance(Credential.LOGIN, first_credentials.ask_region())

    assert not first_credentials.is_awaited(Credential.LOGIN)
    assert [user.username for user in User.objects.all()] == ["ann"]
