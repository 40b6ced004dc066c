"""Keys that a real Vault protects."""

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import Mock

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from cluster.rpc import Replies
from replication.models import CopyJob, CopyKind
from rs3gw.common import private_file
from rs3gw.kms import login_turns, vault_http
from tests.helpers.vault_server import VaultServer
from tests.integration.replication.regions.mirrors.encryption_keys.key_requests import (
    PAY,
    code,
    create,
    get,
    put,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    findings,
    mirror,
    work,
)


@pytest.fixture(scope="module")
def server():
    with VaultServer() as running:
        yield running


@pytest.fixture
def vault(server, us, settings, monkeypatch):
    for name, value in server.settings.items():
        setattr(settings, name, value)
    monkeypatch.setenv("RS3GW_CA_BUNDLE", server.ca)
    create(us, vault_key="payroll"), put(us), us.put("files/plain", "plain")
    return server


def problem(region):
    answer = region.rest("POST", "encryption-keys/test/")
    return answer.json()["message"] if answer.content else ""


def test_cache_spares_vault_and_ends_in_time(us, vault, skip_seconds):
    with us.entered():
        before = len(vault.received())
        assert {put(us, f"files/{number}").status for number in range(30)} == {200}
        assert len(vault.received()) - before == 2
        with vault.sealed():
            skip_seconds(31)
            assert us.get("files/a") == "text"
            skip_seconds(30)
            assert (us.get("files/a"), put(us).status, us.get("files/plain")) == (503, 503, "plain")
            assert "Vault is sealed" in findings(us)
        skip_seconds(2)
        assert us.get("files/a") == "text"
        with vault.revoked():
            skip_seconds(61)
            assert code(get(us)) == code(put(us)) == "AccessDenied"


def test_frozen_vault_gives_503(us, vault, monkeypatch):
    monkeypatch.setattr(vault_http, "TIMEOUT_SECONDS", 0.2)
    with vault.frozen():
        assert us.get("files/a") == 503


def test_copies_go_on_without_vault_but_a_planned_fail_over_does_not(us, eu, vault):
    with vault.sealed():
        assert put(us, "files/b", headers={"x-amz-copy-source": "files/a"}, body="").status == 200
        mirror(us, eu), work(us, eu)
        assert eu.version_count("files") == 3
        items = {one["id"]: one for one in eu.api("GET", "checklist")["items"]}
        assert "alice/pay" in items["encryption_keys"]["advice"]
        refused = eu.rest("POST", "failover/promote", {"region": EU})
        assert "cannot use these encryption keys: alice/pay" in refused.json()["message"]
    assert eu.get("files/b") == "text"
    eu.api("POST", "failover/promote", {"region": EU})


def test_rotation_lets_vault_retire_its_old_version_at_both_sites(us, eu, vault):
    mirror(us, eu)
    vault.call("transit/keys/payroll/rotate")
    create(us, "later", vault_key="payroll"), put(us, "files/forgotten", "later")
    vault.call("transit/keys/payroll/rotate")
    us.api("POST", f"{PAY}rotate/")
    work(us, eu), work(us, eu)
    vault.call("transit/keys/payroll/config", min_decryption_version=3)
    assert us.get("files/a") == eu.get("files/a") == "text"
    assert eu.get("files/forgotten") == 403


def test_mistakes_are_named(us, vault, settings, monkeypatch):
    fields = {"account": "alice", "name": "typo", "vault_key": "payrol"}
    assert "permission denied" in us.rest("POST", "encryption-keys/", fields).json()["message"]
    settings.RS3GW_VAULT_SECRET_ID = "wrong"
    assert "cannot log in by approle" in problem(us) and us.get("files/a") == 503
    settings.RS3GW_VAULT_SECRET_ID = vault.settings["RS3GW_VAULT_SECRET_ID"]
    monkeypatch.delenv("RS3GW_CA_BUNDLE")
    assert "certificate" in problem(us)
    settings.RS3GW_VAULT_ADDR = ""
    assert "RS3GW_VAULT_ADDR" in problem(us)


def test_role_logs_in_again_when_its_token_ends(us, vault):
    with us.entered():
        assert problem(us) == ""
        vault.call("sys/leases/revoke-prefix/auth/approle/login", sync=True)
        assert problem(us) == ""


def test_token_file_is_renewed_and_read_again(us, vault, settings, tmp_path, skip_seconds):
    def write_token():
        token = vault.call("auth/token/create", policies=["rs3gw"], period="1h")["auth"]
        (tmp_path / "new").write_text(token["client_token"] + "\n")
        (tmp_path / "new").replace(tmp_path / "token")
        return token["client_token"]

    settings.RS3GW_VAULT_ROLE_ID, settings.RS3GW_VAULT_TOKEN_FILE = "", str(tmp_path / "token")
    assert "cannot be read" in problem(us)
    with us.entered():
        token = write_token()
        assert problem(us) == ""
        skip_seconds(1801)
        before = len(vault.received())
        assert problem(us) == "" and vault.received()[before]["path"] == "auth/token/renew-self"
        vault.call("auth/token/revoke", token=token)
        assert "does not accept the token" in problem(us)
        write_token()
        assert problem(us) == ""


def test_refused_secret_id_is_sent_once_and_a_new_file_at_once(us, vault, monkeypatch, tmp_path):
    file, before = tmp_path / "secret-id", vault.count("auth/approle/login")
    file.write_text("a secret ID that has ended")
    monkeypatch.setenv("RS3GW_VAULT_SECRET_ID_FILE", str(file))
    # Each of these finds the node's memory empty, as after a restart.
    assert all("new secret ID" in problem(us) for _ in range(6))
    with us.entered():
        assert problem(us) and vault.count("auth/approle/login") == before + 1
        file.write_text(vault.settings["RS3GW_VAULT_SECRET_ID"])
        assert problem(us) == ""


def test_node_waits_for_anothers_login_and_does_not_repeat_it(us, vault, settings, monkeypatch):
    settings.RS3GW_VAULT_SECRET_ID = "wrong"
    assert problem(us)
    wire, before = login_turns.VAULT_LOGINS.answer, vault.count("auth/approle/login")
    with us.entered():
        done = wire.decode(wire.encode(login_turns.handle_logins.function(None, None)))
    (us.directory / login_turns.FILE_NAME).unlink()
    busy = login_turns.Logins(is_logging_in=True, attempts=[])
    answers = [Replies({"another": one}) for one in (busy, busy, done, done)]
    monkeypatch.setattr(login_turns, "call_many", Mock(side_effect=answers))
    assert "new secret ID" in problem(us) and vault.count("auth/approle/login") == before


def test_node_with_a_full_disk_remembers_a_refusal(us, vault, settings, monkeypatch, skip_seconds):
    monkeypatch.setattr(private_file, "write_durably", Mock(side_effect=OSError))
    settings.RS3GW_VAULT_SECRET_ID, before = "wrong", vault.count("auth/approle/login")
    with us.entered():
        for _ in range(3):
            assert problem(us)
            skip_seconds(60)
    assert vault.count("auth/approle/login") == before + 1


@pytest.mark.parametrize("path", ["transit/decrypt/busy", "auth/token/renew-self"])
def test_rate_limit_holds_up_only_its_own_call(us, vault, skip_seconds, path):
    vault.add_key("busy"), create(us, "busy", vault_key="busy"), put(us, "files/b", "busy")
    with us.entered(), vault.rate_limited(path):
        for _ in range(3):
            skip_seconds(1801)
            busy = us.get("files/b")
            assert us.get("files/a") == "text"
    assert busy == (503 if "busy" in path else "text")


def test_revoked_key_causes_no_stream_of_logins_without_the_default_policy(us, vault, settings):
    role = "auth/approle/role/bare"
    vault.call(role, token_policies="rs3gw", token_no_default_policy=True)
    settings.RS3GW_VAULT_ROLE_ID = vault.call(f"{role}/role-id", "GET")["data"]["role_id"]
    settings.RS3GW_VAULT_SECRET_ID = vault.call(f"{role}/secret-id")["data"]["secret_id"]
    with us.entered(), vault.revoked():
        assert us.get("files/a") == 403
        before = vault.count("auth/approle/login")
        assert "permission denied" in problem(us) and vault.count("auth/approle/login") == before


def test_lost_version_counts_only_while_an_object_needs_it(us, vault):
    def left_by_rotation():
        us.api("POST", "encryption-keys/alice/remade/rotate/"), work(us)
        with us.entered():
            return CopyJob.objects.filter(kind=CopyKind.REWRAP).latest("pk").left

    vault.add_key("remade"), create(us, "remade", vault_key="remade"), put(us, "files/b", "remade")
    vault.call("transit/keys/remade/config", deletion_allowed=True)
    vault.call("transit/keys/remade", "DELETE"), vault.add_key("remade")
    assert left_by_rotation() == 1
    assert "alice/remade" in problem(us) and "alice/remade: Vault" in findings(us)
    put(us, "files/b", "remade")
    assert problem(us) == "" and "alice/remade: Vault" not in findings(us)
    assert left_by_rotation() == 0


class TokenReview(BaseHTTPRequestHandler):
    """The one request that Vault makes to Kubernetes."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        user = {"username": "system:serviceaccount:store:rs3gw", "uid": "1"}
        self.send_response(200)
        self.end_headers()
        status = {"authenticated": True, "user": user, "audiences": ["vault"]}
        self.wfile.write(json.dumps({"status": status}).encode())


def test_pod_logs_in_with_its_service_account_in_a_namespace(us, vault, settings, tmp_path):
    pod = {"namespace": "store", "serviceaccount": {"name": "rs3gw", "uid": "1"}}
    claims = {"kubernetes.io": pod, "aud": ["vault"], "iat": 1, "exp": 2**32}
    token = jwt.encode(claims, jwt.Key.load(ec.generate_private_key(ec.SECP256R1()), "ES256"))
    (tmp_path / "token").write_text(token)
    settings.RS3GW_VAULT_ROLE_ID, settings.RS3GW_VAULT_TOKEN_FILE = "", str(tmp_path / "token")
    settings.RS3GW_VAULT_KUBERNETES_ROLE, settings.RS3GW_VAULT_NAMESPACE = "rs3gw", "team"
    # This edition of Vault has no namespaces, but it can log the header.
    vault.call("sys/config/auditing/request-headers/x-vault-namespace", hmac=False)
    vault.call("sys/auth/kubernetes", type="kubernetes")
    bound = {"bound_service_account_names": "rs3gw", "bound_service_account_namespaces": "store"}
    vault.call("auth/kubernetes/role/rs3gw", token_policies="rs3gw", audience="vault", **bound)
    with HTTPServer(("127.0.0.1", 0), TokenReview) as kubernetes:
        host = f"http://127.0.0.1:{kubernetes.server_port}"
        vault.call("auth/kubernetes/config", kubernetes_host=host, disable_local_ca_jwt=True)
        threading.Thread(target=kubernetes.handle_request, daemon=True).start()
        assert problem(us) == ""
    assert [one["headers"]["x-vault-namespace"] for one in vault.received()[-2:]] == [["team"]] * 2
