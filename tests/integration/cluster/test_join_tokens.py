"""Join tokens: each admits one node, after approval."""

from datetime import timedelta

import pytest

from cluster import conf, selectors
from cluster.core.paxos import Ballot
from cluster.core.token_states import TokenState, fingerprint_of
from cluster.models import JoinToken, Node
from cluster.peer import join_requests
from cluster.services import join_tokens, token_votes
from cluster.services.errors import ClusterConflict
from rs3gw.common import clock
from rs3gw.common.errors import SealError
from tests.integration.cluster.newcomer import Newcomer
from tests.unit.cluster.nodes import record

DAY_SECONDS = 86_400


@pytest.fixture
def make():
    """Return a function that makes a token and returns its text."""

    def create(**options):
        return join_tokens.create(lifetime_seconds=DAY_SECONDS, author="ann", **options)[1]

    return create


def _state(newcomer):
    return JoinToken.objects.get(token_id=newcomer.token_id).state


def test_approved_node_receives_cluster_secret(seeded, make, settings):
    seeded("node-2")
    new = Newcomer(make())

    assert new.ask().json()["state"] == "waiting"
    row = JoinToken.objects.get()
    assert (row.node_id, row.address, row.created_by) == ("new-1", "new-1:9001", "ann on node-1")
    assert join_tokens.waiting_count() == 1

    join_tokens.approve(new.token_id, author="bob")
    answer = new.ask()

    assert answer.json()["approved_by"] == "bob on node-1"
    given = new.open(answer)
    assert given["cluster_secret"] == settings.RS3GW_CLUSTER_SECRET
    assert given["cluster_id"] == conf.cluster_id()
    assert given["settings"]["RS3GW_REPLICATION_MODE"] == settings.RS3GW_REPLICATION_MODE
    assert _state(new) == TokenState.USED
    # The answer may have been lost on its way: the same node may ask again.
    assert new.open(new.ask()) == given


def test_cluster_secret_is_encrypted_for_joining_node_only(seeded, make, settings):
    seeded()
    token = make(is_preapproved=True)
    new, listener = Newcomer(token), Newcomer(token)

    answer = new.ask()

    assert settings.RS3GW_CLUSTER_SECRET not in answer.content.decode()
    with pytest.raises(SealError):
        listener.open(answer)


def test_token_secret_is_neither_stored_nor_gossiped(seeded, make):
    seeded()
    token = make()
    secret = token.rpartition(".")[2]

    told = repr(list(JoinToken.objects.values())) + repr(join_tokens.SECTION.produce())

    assert secret not in told
    assert join_tokens.derive_token_key(secret) not in told


def test_token_admits_only_one_node(seeded, make):
    seeded("node-2")
    token = make(is_preapproved=True)
    first, second = Newcomer(token), Newcomer(token, "new-2")

    assert "sealed" in first.ask().json()
    answer = second.ask()

    assert answer.status_code == 409
    assert answer.json()["code"] == "TokenRefused"
    assert "used by new-1" in answer.json()["message"]


def test_token_claimed_concurrently_on_another_member_is_refused(seeded, make):
    """node-2 won the vote for another node, and this node does not know yet."""
    (peer,) = seeded("node-2")
    new = Newcomer(make(is_preapproved=True))
    other = fingerprint_of("b" * 64)
    peer.accept_vote(new.token_id, Ballot(1, "node-2"), other)

    answer = new.ask()

    assert answer.status_code == 409
    assert "used by another node" in answer.json()["message"]


def test_join_without_majority_returns_503(seeded, make):
    (peer,) = seeded("node-2")
    new = Newcomer(make(is_preapproved=True))
    peer.is_down = True

    answer = new.ask()

    assert answer.status_code == 503
    assert "No majority" in answer.json()["message"]
    peer.is_down = False
    assert "sealed" in new.ask().json()


def _fail(*peers):
    for peer in peers:
        peer.is_down = True
        Node.objects.filter(node_id=peer.node_id).update(liveness="failed")
    selectors.invalidate_cache()
    # Tokens are dated in milliseconds.
    clock.sleep(0.002)


@pytest.mark.parametrize("names", [["node-2"], ["node-2", "node-3"]])
def test_survivor_admits_only_replacements_of_failed_members(seeded, make, names):
    _fail(*seeded(*names))
    token = make(is_preapproved=True)

    assert "--name NAME" in Newcomer(token).ask().json()["message"]
    assert "sealed" in Newcomer(token, "node-2").ask(address="new-machine:9001").json()
    assert Newcomer(token, names[-1]).ask().status_code == 409


def test_token_that_the_failed_majority_may_have_used_admits_nobody(seeded, make):
    peers = seeded("node-2", "node-3")
    token = make(is_preapproved=True)
    JoinToken.objects.update(created_at=clock.utcnow() - timedelta(hours=1))
    _fail(*peers)

    assert Newcomer(token, "node-2").ask().status_code == 503


def test_replacement_without_majority_needs_every_survivor(seeded, make):
    survivor, *lost = seeded("node-2", "node-3", "node-4", "node-5")
    _fail(*lost)
    new = Newcomer(make(is_preapproved=True), "node-3")

    survivor.is_down = True
    assert new.ask().status_code == 503
    survivor.is_down = False
    assert "sealed" in new.ask().json()


def test_revocation_known_only_to_another_member_applies(seeded, make):
    (peer,) = seeded("node-2")
    new = Newcomer(make())
    new.ask()
    join_tokens.approve(new.token_id, author="ann")
    known = join_tokens.find(new.token_id)
    peer.tokens[new.token_id] = known.step(TokenState.REVOKED, by="eve on node-2", now_ms=1)

    answer = new.ask()

    assert answer.status_code == 409
    assert "revoked by eve on node-2" in answer.json()["message"]


@pytest.mark.parametrize(
    ("act", "said"), [("refuse", "refused by bob on node-1"), ("revoke", "revoked by bob")]
)
def test_rejected_node_receives_reason(seeded, make, act, said):
    seeded()
    new = Newcomer(make())
    new.ask()

    getattr(join_tokens, act)(new.token_id, author="bob")

    answer = new.ask()
    assert answer.status_code == 409
    assert said in answer.json()["message"]
    assert "join-token create" in answer.json()["message"]


def test_expired_token_is_refused(seeded, make):
    seeded()
    new = Newcomer(make())
    new.ask()
    JoinToken.objects.update(expires_at=clock.utcnow() - timedelta(seconds=1))

    assert "expired at" in new.ask().json()["message"]
    assert join_tokens.display_state(JoinToken.objects.get()) == "expired"
    with pytest.raises(ClusterConflict, match="Its state is expired"):
        join_tokens.approve(new.token_id, author="ann")


def test_token_of_another_cluster_returns_401(seeded, make):
    seeded()
    new = Newcomer(make())
    JoinToken.objects.all().delete()

    answer = new.ask()

    assert answer.status_code == 401
    assert answer.json()["code"] == "NoSuchToken"
    assert "region us-east-1" in answer.json()["message"]


def test_wrong_region_or_taken_name_does_not_consume_token(seeded, make):
    seeded("node-2")
    token = make()
    lost, namesake = Newcomer(token), Newcomer(token, "node-2")

    assert "RS3GW_REGION=us-east-1" in lost.ask(region="eu-west-1").json()["message"]
    answer = namesake.ask(address="elsewhere:9001")
    assert answer.json()["code"] == "NodeIdTaken"
    assert _state(lost) == TokenState.OPEN


def test_wrong_token_secret_returns_401(seeded, make):
    seeded()
    new = Newcomer(make())
    new.key = "0" * 64

    assert new.ask().status_code == 401
    assert _state(new) == TokenState.OPEN


@pytest.mark.parametrize(
    "changes",
    [{"public_key": "00"}, {"public_key": 7}, {"address": "nowhere"}, {"version": "v" * 5000}],
)
def test_malformed_join_request_returns_400(seeded, make, changes):
    seeded()

    assert Newcomer(make()).ask(**changes).status_code == 400


def test_join_requests_are_rate_limited(seeded, make, monkeypatch):
    seeded()
    new = Newcomer(make())
    strict, take = join_requests.RateLimiter(1), join_requests.RateLimiter.take
    monkeypatch.setattr(join_requests.RateLimiter, "take", lambda _, who, now: take(strict, who, 0))

    assert new.ask().status_code == 200
    assert new.ask().status_code == 429


def test_join_request_to_non_member_returns_503(seeded, make):
    seeded("node-2")
    new = Newcomer(make())
    Node.objects.filter(is_self=True).update(state="joining")
    selectors.invalidate_cache()

    assert new.ask().status_code == 503


def test_tokens_replicate_by_gossip(seeded, make):
    seeded("node-2")
    new = Newcomer(make())
    told = join_tokens.SECTION.produce()
    new.ask()

    join_tokens.SECTION.receive("node-2", told)
    assert _state(new) == TokenState.WAITING

    JoinToken.objects.all().delete()
    join_tokens.SECTION.receive("node-2", told)
    assert _state(new) == TokenState.OPEN
    join_tokens.SECTION.receive("node-2", [{"token_id": "no"}])
    assert JoinToken.objects.count() == 1


def test_voter_keeps_accepted_value_and_rejects_older_ballot(seeded, make):
    seeded("node-2")
    token = join_tokens.find(Newcomer(make()).token_id)
    one, two = fingerprint_of("a" * 64), fingerprint_of("b" * 64)

    def vote(number, value=""):
        question = {"token": token.to_json(), "number": number, "value": value}
        return token_votes.receive_vote("node-2", question)

    assert vote(1)["is_granted"]
    assert vote(1, one)["is_granted"]
    assert vote(3)["value"] == one
    assert not vote(2, two)["is_granted"]
    assert token_votes.agree_on_owner(token, two) == one


def test_history_records_who_approved_node(seeded, make, ticker):
    (peer,) = seeded("node-2")
    new = Newcomer(make(is_preapproved=True))
    new.ask()

    peer.learn(record("new-1"))
    ticker.run(2)

    reason = selectors.transitions("new-1")[-1].reason
    assert reason == f"is new; token {new.token_id}, approved by ann on node-1, beforehand"


def test_old_tokens_are_deleted(seeded, make):
    seeded()
    make()
    JoinToken.objects.update(expires_at=clock.utcnow() - timedelta(days=31))
    old = [join_tokens.token_from_row(row) for row in JoinToken.objects.all()]

    join_tokens.delete_expired()
    join_tokens.merge_tokens(old)

    assert JoinToken.objects.count() == 0


def test_token_lifetime_and_count_are_limited(seeded, monkeypatch):
    seeded()
    with pytest.raises(ClusterConflict, match="30 days"):
        join_tokens.create(lifetime_seconds=1, author="ann")
    monkeypatch.setattr(join_tokens, "TOKENS_MAX", 0)
    with pytest.raises(ClusterConflict, match="join tokens already"):
        join_tokens.create(lifetime_seconds=DAY_SECONDS, author="ann")


def test_used_token_cannot_be_revoked(seeded, make):
    seeded()
    new = Newcomer(make(is_preapproved=True))
    new.ask()

    with pytest.raises(ClusterConflict, match="new-1 has already joined"):
        join_tokens.revoke(new.token_id, author="ann")
