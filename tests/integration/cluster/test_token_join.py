"""How a new node uses its join token, against a fake member."""

import http.client
import json
from io import StringIO

import pytest
from django.core.management import CommandError, call_command
from django.db import connection

from cluster import conf, transport
from cluster.core import disk_labels
from cluster.core.node import LABEL_DISKS
from cluster.core.token_states import BadToken
from cluster.models import Node
from cluster.services import join_tokens, joining, secret_handover, token_join
from cluster.services.errors import ClusterConflict, TokenRefused
from cluster.transport import PeerRefused, PeerResponse, PeerUnreachable
from rs3gw.common.environment import env, join_grant

TOKEN = "rs3gw-join.0123456789ab." + "s" * 43
SECRET = "the secret of the region, 32 bytes or more"
WAITING = {"state": "waiting"}


class Member:
    """Answers a node that wants in, one answer after the other; the last one for ever."""

    def __init__(self):
        self.answers = []
        self.asked = []

    def request(self, client, method, path, *, body=b"", **_):
        self.asked.append((client.address, json.loads(body)))
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, Exception):
            raise answer
        found = answer(self.asked[-1][1]) if callable(answer) else answer
        return PeerResponse(200, http.client.HTTPMessage(), json.dumps(found).encode())


def grant_response(body, *, token=TOKEN, cluster_id=None, **more):
    """Answer as a member does that hands the secret over."""
    given = {
        "cluster_secret": SECRET,
        "region": "us-east-1",
        "cluster_id": cluster_id or conf.cluster_id_of(SECRET, "us-east-1"),
        **more,
    }
    key = join_tokens.derive_token_key(token.rpartition(".")[2])
    public_key = body["public_key"]
    sealed = secret_handover.seal(json.dumps(given).encode(), public_key=public_key, token_key=key)
    answer = {"state": "used", "approved_by": "ann on node-2"}
    return {**answer, "public_key": sealed.public_key, "sealed": sealed.text}


def refusal(status, code, message):
    body = json.dumps({"code": code, "message": message}).encode()
    return PeerRefused("node-2:9001", status, body)


@pytest.fixture
def member(monkeypatch, settings, tmp_path):
    """A member, and time that passes when the new node waits."""
    settings.RS3GW_CLUSTER_SECRET = ""
    settings.RS3GW_DATA_DIR = tmp_path
    made, now = Member(), [0.0]

    def request(client, *words, **more):
        return made.request(client, *words, **more)

    monkeypatch.setattr(transport.PeerClient, "request", request)
    monkeypatch.setattr(token_join.clock, "monotonic", lambda: now[0])
    monkeypatch.setattr(token_join.clock, "sleep", lambda s: now.__setitem__(0, now[0] + s))
    return made


def join_with_token(said=None, seeds=("node-2:9001",), token=TOKEN):
    return token_join.join_with_token(
        token, seeds, report=(said if said is not None else []).append
    )


def test_node_waits_for_approval_and_stores_grant(member, settings, tmp_path):
    member.answers = [WAITING, WAITING, grant_response]
    said = []

    given = join_with_token(said)

    assert given.secret(settings.SECRET_KEY) == SECRET
    assert join_grant.load(tmp_path) == given
    path = tmp_path / join_grant.FILE_NAME
    assert path.stat().st_mode & 0o077 == 0
    assert SECRET not in path.read_text()
    assert not (tmp_path / token_join.KEY_FILE_NAME).exists()
    assert "fingerprint" in said[0]
    assert [line for line in said if "Waiting for approval" in line] == [token_join.WAITING_MESSAGE]
    assert said[-1] == "Joined us-east-1, approved by ann on node-2."


def test_node_names_its_disks_and_prints_what_they_change_before_approval(
    member, settings, tmp_path
):
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "one"), str(tmp_path / "same-drive")]
    member.answers = [WAITING | {"notice": "The change waits for room."}, grant_response]

    join_with_token(said := [])

    assert len(disk_labels.parse(member.asked[0][1]["labels"][LABEL_DISKS])) == 1
    assert said[1:3] == ["The change waits for room.", token_join.WAITING_MESSAGE]


def test_node_adopts_replication_settings_of_region(member, tmp_path, monkeypatch):
    region = {"RS3GW_REPLICATION_MODE": "quorum", "RS3GW_REPLICATION_FACTOR": "3", "NEWER": "1"}
    member.answers = [lambda body: grant_response(body, settings=region)]
    join_with_token()
    given = join_grant.load(tmp_path).settings
    assert given == {"RS3GW_REPLICATION_MODE": "quorum", "RS3GW_REPLICATION_FACTOR": "3"}

    monkeypatch.delenv("RS3GW_REPLICATION_MODE", raising=False)
    env.set_region_defaults(given)
    try:
        assert env.envchoice("RS3GW_REPLICATION_MODE", "async", {"async", "quorum"}) == "quorum"
        monkeypatch.setenv("RS3GW_REPLICATION_FACTOR", "4")
        assert env.envint("RS3GW_REPLICATION_FACTOR", 2, minimum=0, maximum=9) == 4
        origins = {reading.name: reading.origin for reading in env.recorded_reads()}
        assert origins["RS3GW_REPLICATION_MODE"] == "region"
        assert origins["RS3GW_REPLICATION_FACTOR"] == "environment"
    finally:
        env.set_region_defaults({})


def test_node_with_conflicting_replication_mode_does_not_join(member, monkeypatch, tmp_path):
    monkeypatch.setenv("RS3GW_REPLICATION_MODE", "async")
    member.answers = [
        lambda body: grant_response(body, settings={"RS3GW_REPLICATION_MODE": "quorum"})
    ]
    with pytest.raises(ClusterConflict, match="MODE is async on this node and quorum in the reg"):
        join_with_token()
    assert not join_grant.exists(tmp_path)

    monkeypatch.delenv("RS3GW_REPLICATION_MODE")
    join_with_token()
    assert len({body["public_key"] for _, body in member.asked}) == 1


def test_repeated_join_reuses_public_key(member):
    member.answers = [WAITING, refusal(409, "NodeIdTaken", "Give another name.")]
    with pytest.raises(TokenRefused, match="another name"):
        join_with_token()
    member.answers = [grant_response]
    join_with_token()

    assert len({body["public_key"] for _, body in member.asked}) == 1


def test_join_falls_back_to_next_seed(member):
    member.answers = [PeerUnreachable("node-2:9001 does not answer"), grant_response]

    assert join_with_token(seeds=["node-2:9001", "node-3:9001"]).region == "us-east-1"
    assert [address for address, _ in member.asked] == ["node-2:9001", "node-3:9001"]


def test_unknown_token_is_retried_briefly_then_refused(member):
    member.answers = [refusal(401, "NoSuchToken", "No such token here.")]

    with pytest.raises(TokenRefused, match="No such token here"):
        join_with_token()
    assert len(member.asked) > 5


def test_join_fails_when_no_seed_responds(member):
    member.answers = [PeerUnreachable("node-2:9001 does not answer")]

    with pytest.raises(TokenRefused, match="does not answer"):
        join_with_token()


def test_join_is_retried_while_member_returns_503(member):
    member.answers = [refusal(503, "NotNow", "No majority.")] * 100 + [grant_response]

    assert join_with_token().region == "us-east-1"


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (lambda body: grant_response(body, token="x" * 43), "not encrypted by a member"),
        (lambda body: grant_response(body, cluster_id="other"), "does not match the secret"),
        (lambda body: {**grant_response(body), "public_key": "zz"}, "not encrypted by a member"),
    ],
)
def test_unauthentic_join_response_is_rejected(member, tmp_path, answer, said):
    member.answers = [answer]

    with pytest.raises(TokenRefused, match=said):
        join_with_token()
    assert not join_grant.exists(tmp_path)


def test_join_preconditions_are_checked_before_any_request(member, settings):
    with pytest.raises(BadToken):
        join_with_token(token="rs3gw-join.short")
    with pytest.raises(ClusterConflict, match="--seed"):
        join_with_token(seeds=[])

    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "127.0.0.1:9001"
    with pytest.raises(ClusterConflict, match="cannot reach this node"):
        join_with_token()

    settings.RS3GW_CLUSTER_ENABLED = False
    joining.start()
    assert Node.objects.filter(is_self=True).exists()
    with pytest.raises(ClusterConflict, match="run standalone") as refusal:
        join_with_token()
    names_database = f"database {connection.settings_dict['NAME']!r}" in refusal.value.message
    assert names_database == (connection.vendor == "postgresql")

    settings.RS3GW_CLUSTER_SECRET = SECRET
    with pytest.raises(ClusterConflict, match="needs no token"):
        join_with_token()


def test_join_command_requires_token_and_joins_new_node(member, settings):
    member.answers = [grant_response]
    out = StringIO()
    with pytest.raises(CommandError, match="join-token create"):
        call_command("join")

    call_command("join", "--token", TOKEN, "--seed", "node-2:9001", stdout=out)

    assert out.getvalue().endswith("rs3gw serve --init --worker\n")
    assert join_grant.exists(settings.RS3GW_DATA_DIR)
