"""Temporary credentials with boto3: what they allow, when they end, and what is refused."""

import json
import threading
import time
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from django.contrib.auth import get_user_model
from django.test import RequestFactory
from django.urls import reverse

from cluster import conf
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.people import services as people
from rs3gw.people import sso_roles
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import access_keys, groups_and_policies, sessions, users
from rs3gw.s3.models import S3Session
from rs3gw.s3.setting_handlers import handlers
from rs3gw.s3.sts import oidc_token_checks
from rs3gw.s3.views import endpoint
from rs3gw.shared_people import sign_on_registers
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with
from tests.integration.s3.sample_policies import EVERYTHING, READ, WRITE, allowed, outcome, policy
from tests.integration.s3.session_clients import using

ARN = "arn:aws:iam::root:"
ROLE = {"RoleArn": f"{ARN}role/default", "RoleSessionName": "report"}
BOTH = {"read", "write"}
SECRET = "secret of the shop"
MANY = [str(3**number) for number in range(300)]


@pytest.fixture(autouse=True)
def key(bucket, put_object):
    put_object(bucket, "cat")
    groups_and_policies.put_policy("read", READ)
    groups_and_policies.put_policy("write", WRITE)
    users.create_user(user_id="shop", account_id="root")
    groups_and_policies.put_group("staff", attached_policies=BOTH, members=["shop"])
    return create_key()


def create_key():
    return access_keys.create_access_key(owner="shop", access_key_id="SHOP", secret_key=SECRET)[0]


@pytest.fixture
def sts():
    return client_with("SHOP", SECRET, service="sts", parameter_validation=False)


def read_outcome(s3):
    return outcome(s3.get_object, Bucket="photos", Key="cat")


def test_roles_and_session_policies_never_add_permissions(sts):
    for asked, expected in [
        ({}, BOTH),
        ({"RoleArn": "arn:xxx:xxx:xxx:xxxx", "PolicyArns": []}, BOTH),
        ({"RoleArn": "arn:aws:iam::123456789012:role/any"}, BOTH),
        ({"RoleArn": f"{ARN}role/read"}, {"read"}),
        ({"RoleArn": f"{ARN}role/read", "Policy": WRITE}, set()),
        ({"Policy": WRITE}, {"write"}),
        ({"Policy": EVERYTHING}, BOTH),
        ({"PolicyArns": [{"arn": f"{ARN}policy/read"}]}, {"read"}),
        ({"PolicyArns": [{"arn": f"{ARN}policy/read"}], "Policy": WRITE}, BOTH),
    ]:
        s3 = using(sts.assume_role(**ROLE | asked))
        assert allowed(s3) == expected, asked
        assert outcome(s3.delete_object, Bucket="photos", Key="cat") == "AccessDenied"


@pytest.mark.parametrize("bucket_policy", ["", policy("s3:*", Principal={"AWS": "root"})])
def test_session_policy_also_limits_bucket_owner(bucket, bucket_policy):
    handlers.get_handler("policy").write(bucket, bucket_policy, author="")
    key, secret = access_keys.create_access_key()
    sts = client_with(key.access_key_id, secret, service="sts")
    s3 = using(sts.assume_role(**ROLE, Policy=WRITE))

    assert allowed(using(sts.get_session_token())) == BOTH
    assert allowed(s3) == {"write"}
    assert outcome(s3.list_buckets) == "AccessDenied"
    assert outcome(s3.copy_object, Bucket="photos", Key="b", CopySource="photos/cat") != "ok"
    deleted = s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "cat"}]})
    assert deleted["Errors"][0]["Code"] == "AccessDenied"


def test_session_permissions_track_changes_to_parent_key_and_groups(sts, key):
    s3 = using(sts.assume_role(**ROLE))
    access_keys.set_access_key_policy(key, READ)
    assert allowed(s3) == {"read"}
    groups_and_policies.put_group("staff", members=[])
    assert allowed(s3) == set()


def test_chained_session_inherits_limits_and_expiry(sts):
    first = sts.assume_role(**ROLE, Policy=READ, DurationSeconds=900)
    second = using(first, "sts").assume_role(**ROLE, Policy=EVERYTHING)

    assert allowed(using(second)) == {"read"}
    assert second["Credentials"]["Expiration"] == first["Credentials"]["Expiration"]
    sessions.revoke_sessions(access_key_id=first["Credentials"]["AccessKeyId"])
    assert allowed(using(second)) == set()


def test_get_caller_identity_returns_user_or_assumed_role(sts):
    named = using(sts.assume_role(**ROLE), "sts").get_caller_identity()

    assert sts.get_caller_identity()["Arn"] == f"{ARN}user/shop"
    assert named["Arn"] == "arn:aws:sts::root:assumed-role/default/report"
    assert (named["UserId"], named["Account"]) == ("shop:report", "root")


def test_session_from_a_clock_that_was_ahead_is_refused(sts, monkeypatch):
    tomorrow = clock.now_ms() + 86_400_000
    with monkeypatch.context() as patch:
        patch.setattr(clock, "now_ms", lambda: tomorrow)
        answer = sts.assume_role(**ROLE)
    assert read_outcome(using(answer)) == "ExpiredToken"


def test_session_expires_and_leaves_the_list(sts, monkeypatch):
    answer = sts.assume_role(**ROLE, DurationSeconds=900)
    assert read_outcome(using(answer)) == "ok"
    later = clock.now_ms() + 900_000
    monkeypatch.setattr(clock, "now_ms", lambda: later)
    monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(later))

    assert read_outcome(using(answer)) == "ExpiredToken"
    assert outcome(using(answer, "sts").assume_role, **ROLE) == "ExpiredToken"
    sts.assume_role(**ROLE)
    assert S3Session.objects.count() == 1


@pytest.mark.parametrize("path", ["access-keys/SHOP", "s3-users/shop", "s3-users/root"])
def test_disabling_user_or_key_revokes_sessions_permanently(sts, api, path):
    s3 = using(sts.assume_role(**ROLE))
    send(api, "patch", "/api/s3-users/root", {"display_name": "Renamed"})
    assert read_outcome(s3) == "ok"

    for is_enabled in (False, True):
        send(api, "patch", f"/api/{path}", {"is_enabled": is_enabled})
        assert read_outcome(s3) == "AccessDenied"
    assert read_outcome(using(sts.assume_role(**ROLE))) == "ok"


def test_session_ends_with_its_key(sts, key):
    s3 = using(sts.assume_role(**ROLE))
    access_keys.set_access_key_expiry(key, clock.utcnow())
    assert read_outcome(s3) == "AccessDenied"
    access_keys.delete_access_key(key)
    assert read_outcome(s3) == "AccessDenied"
    create_key()
    assert read_outcome(s3) == "AccessDenied"


def test_administrator_lists_and_ends_sessions(sts, api, console):
    answers = [sts.assume_role(**ROLE) for _ in range(2)]
    key_id, page = answers[0]["Credentials"]["AccessKeyId"], reverse("admin:access-sessions")
    assert key_id in console.get(page).content.decode()
    assert [row.content["seed"] for row in S3Session.objects.all()] == ["", ""]

    console.post(page, {"access_key_id": key_id})
    assert [read_outcome(using(each)) for each in answers] == ["AccessDenied", "ok"]
    assert key_id in str(AuditEntry.objects.first())
    listed = api.get("/api/s3-sessions/?find=sho").json()["sessions"]
    assert [row["is_ended"] for row in listed] == [False, True]

    for wrong in ({}, {"user": "nobody"}, {"access_key_id": "SHOP"}):
        assert send(api, "post", "/api/s3-sessions/end", wrong).status_code in (400, 404)
    send(api, "post", "/api/s3-sessions/end", {"user": "shop"})
    assert read_outcome(using(answers[1])) == "AccessDenied"
    assert read_outcome(using(sts.assume_role(**ROLE))) == "ok"


def test_operator_cannot_end_sessions(client):
    person = get_user_model().objects.create_user("operator", is_staff=True)
    people.set_role(person, Role.OPERATOR)
    client.force_login(person)

    for url in (reverse("admin:access-sessions"), "/api/s3-sessions/end"):
        assert client.post(url, {"user": "shop"}).status_code == 403


def test_temporary_credentials_need_matching_token_secret_and_region(sts, settings):
    answer, other = sts.assume_role(**ROLE), sts.assume_role(**ROLE)["Credentials"]

    assert read_outcome(using(answer, SessionToken=None)) == "InvalidAccessKeyId"
    assert read_outcome(using(answer, SessionToken="damaged")) == "InvalidToken"
    assert read_outcome(using(answer, SessionToken=other["SessionToken"])) == "InvalidToken"
    assert read_outcome(using(answer, SecretAccessKey=SECRET)) == "SignatureDoesNotMatch"
    settings.RS3GW_REGION = "eu-west-1"
    assert read_outcome(using(answer)) == "InvalidToken"
    assert outcome(using(answer, "sts").get_caller_identity) == "InvalidClientTokenId"


def test_bad_requests_return_aws_error_codes(sts):
    users.create_user(user_id="other")
    denial = policy("sts:AssumeRole", f"{ARN}role/write", "Deny")
    users.put_user_policy(users.get_user("shop"), "no-role", denial)
    for asked, code in [
        ({"DurationSeconds": 899}, "ValidationError"),
        ({"DurationSeconds": 43_201}, "ValidationError"),
        ({"RoleSessionName": "a b"}, "ValidationError"),
        ({"RoleArn": "read"}, "ValidationError"),
        ({"RoleArn": f"{ARN}policy/read"}, "ValidationError"),
        ({"RoleArn": f"{ARN}role/misspelt"}, "AccessDenied"),
        ({"RoleArn": f"{ARN}role/write"}, "AccessDenied"),
        ({"RoleArn": "arn:aws:iam::other:role/read"}, "AccessDenied"),
        ({"Policy": ""}, "MalformedPolicyDocument"),
        ({"Policy": " " * 2048 + READ}, "ValidationError"),
        ({"Policy": " " * 70_000}, "ValidationError"),
        ({"PolicyArns": [{"arn": f"{ARN}policy/none"}]}, "MalformedPolicyDocument"),
        ({"Tags": [{"Key": "a", "Value": "b"}]}, "ValidationError"),
    ]:
        assert outcome(sts.assume_role, **ROLE | asked) == code, asked
    assert outcome(sts.get_federation_token, Name="shop") == "InvalidAction"
    wrong = client_with("SHOP", "wrong", service="sts")
    assert outcome(wrong.assume_role, **ROLE) == "SignatureDoesNotMatch"
    unsigned = endpoint(RequestFactory().get("/?Action=AssumeRole"))
    assert b"MissingAuthenticationToken" in unsigned.content
    assert not S3Session.objects.exists()


def test_tampered_sts_parameter_invalidates_signature(sts):
    def prolong(request, **_):
        request.body = request.body.replace("=900", "=999")

    sts.meta.events.register_first("before-send", prolong)

    assert outcome(sts.assume_role, **ROLE, DurationSeconds=900) == "SignatureDoesNotMatch"


class Issuer:
    """Publishes a key as a provider does, and signs any claims with it."""

    def __init__(self, directory, url):
        self.url, self.keys_file = url, directory / "keys"
        (directory / ".well-known").mkdir(parents=True)
        described = {"issuer": url, "jwks_uri": f"{url}/keys"}
        (directory / ".well-known/openid-configuration").write_text(json.dumps(described))
        self.publish("first")

    def publish(self, key_id):
        self.key_id, self.key = key_id, ec.generate_private_key(ec.SECP256R1())
        public = jwt.algorithms.ECAlgorithm.to_jwk(self.key.public_key(), as_dict=True)
        self.keys_file.write_text(json.dumps({"keys": [{**public, "kid": key_id}]}))

    def token(self, signer=None, **claims):
        usual = {"iss": self.url, "sub": "7", "aud": "rs3gw", "exp": time.time() + 600}
        claims = {k: v for k, v in {**usual, "policy": "read", **claims}.items() if v is not None}
        key, algorithm = signer or (self.key, "ES256")
        loaded = jwt.Key.load(key, algorithm) if key else None
        return jwt.encode(claims, loaded, algorithm, {"kid": self.key_id})


@pytest.fixture
def issuer(tmp_path, settings):
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        settings.RS3GW_OIDC_ISSUER = f"http://127.0.0.1:{server.server_port}/{tmp_path.name}"
        settings.RS3GW_OIDC_CLIENT_ID, settings.RS3GW_STS_ACCOUNT = "rs3gw", "root"
        yield Issuer(tmp_path / tmp_path.name, settings.RS3GW_OIDC_ISSUER)
        server.shutdown()


@pytest.fixture
def exchange(sts):
    return lambda token: sts.assume_role_with_web_identity(**ROLE, WebIdentityToken=token)


def test_token_claims_select_policies_and_groups(issuer, exchange, settings):
    settings.RS3GW_STS_AUDIENCES = ["cli"]
    groups_and_policies.put_policy("home", policy("s3:*", "arn:aws:s3:::photos/${jwt:email}"))
    for claims, expected in [
        ({"policy": "read, write,unknown"}, BOTH),
        ({"policy": ["write", 5], "aud": ["other", "cli"]}, {"write"}),
        ({"policy": None, "groups": ["/staff", "unknown"]}, BOTH),
        ({"sub": "root", "aud": "account", "azp": "rs3gw"}, {"read"}),
        ({"policy": "home", "email": "cat"}, BOTH),
        ({"policy": "home", "email": "cat", "email_verified": False}, set()),
        ({"policy": "home", "email": "*"}, set()),
    ]:
        assert allowed(using(exchange(issuer.token(**claims)))) == expected, claims


def test_invalid_identity_tokens_are_refused(issuer, exchange):
    for token in [
        "no token",
        "W1tb" * 5000 + ".e30.e30",
        issuer.token((ec.generate_private_key(ec.SECP256R1()), "ES256")),
        issuer.token((ec.generate_private_key(ec.SECP384R1()), "ES384")),
        issuer.token(("s" * 32, "HS256")),
        issuer.token((None, "none")),
        issuer.token(iss="http://127.0.0.1:9"),
        issuer.token(aud="other"),
        issuer.token(nbf=time.time() + 600),
        *(issuer.token(**{name: None}) for name in ("aud", "exp", "sub")),
        *(issuer.token(sub=subject) for subject in ("", "a\0", 7)),
    ]:
        assert outcome(exchange, token=token) == "InvalidIdentityToken"
    assert outcome(exchange, token=issuer.token(exp=1)) == "ExpiredTokenException"
    assert outcome(exchange, token=issuer.token(policy="unknown")) == "AccessDenied"
    assert outcome(exchange, token=issuer.token(scope=MANY)) == "PackedPolicyTooLarge"


def for_group(effect, action, value, operator="ForAnyValue:StringLike", **more):
    statement = {"Effect": effect, "Action": action, "Resource": "arn:aws:s3:::photos/*", **more}
    statement["Condition"] = {operator: {"jwt:groups": value}}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def test_token_with_many_groups_keeps_those_named_in_policies(issuer, exchange, bucket):
    token = issuer.token(groups=[*MANY, "writers", "interns"], policy="read,team")
    before = using(exchange(token))
    assert allowed(before) == {"read"}

    groups_and_policies.put_policy("team", for_group("Allow", "s3:PutObject", "writ*"))
    assert read_outcome(before) == "ok"
    assert allowed(using(exchange(token))) == BOTH

    denial = for_group("Deny", "s3:GetObject", "interns", Principal="*")
    handlers.get_handler("policy").write(bucket, denial.replace("jwt", "\\u006awt"), author="")
    assert read_outcome(before) == "ExpiredToken"
    assert allowed(using(exchange(token))) == {"write"}


def test_groups_omitted_from_session_grant_no_access(issuer, exchange, sts):
    token = issuer.token(groups=[*MANY, "interns"], policy="read,only")
    only_numbers = [f"{digit}*" for digit in range(10)]
    only = for_group("Allow", "s3:PutObject", only_numbers, "ForAllValues:StringLike")
    groups_and_policies.put_policy("only", only)
    assert allowed(using(exchange(token))) == {"read"}

    narrow = {**ROLE, "Policy": for_group("Allow", "s3:*", MANY[99], "StringNotEquals")}
    assert outcome(using(exchange(token), "sts").assume_role, **narrow) == "PackedPolicyTooLarge"
    direct = sts.assume_role_with_web_identity(**narrow, WebIdentityToken=token)
    assert read_outcome(using(direct)) == "AccessDenied"

    groups_and_policies.put_policy("home", for_group("Deny", "s3:*", "${s3:prefix}"))
    assert outcome(exchange, token=token) == "PackedPolicyTooLarge"


def test_rotated_signing_key_works_and_unknown_keys_cause_few_fetches(issuer, exchange, capsys):
    for key_id in ("first", "second", "second"):
        issuer.publish(key_id)
        assert outcome(exchange, token=issuer.token()) == "ok"

    started, good = time.monotonic(), issuer.token()
    for number in range(20):
        issuer.key_id = f"unknown-{number}"
        assert outcome(exchange, token=issuer.token()) == "InvalidIdentityToken"
    assert outcome(exchange, token=good) == "ok"
    reads = capsys.readouterr().err.count("/keys HTTP")
    assert 3 <= reads <= 6 + (time.monotonic() - started) / 10


def test_cors_preflight_is_allowed():
    headers = {"Origin": "http://127.0.0.1:9", "Access-Control-Request-Method": "POST"}
    answer = endpoint(RequestFactory().options("/", headers=headers))

    assert (answer.status_code, answer["Access-Control-Allow-Origin"]) == (200, "*")


def test_new_signing_keys_are_fetched_and_cached_ones_survive_outage(issuer, exchange, monkeypatch):
    monkeypatch.setattr(oidc_token_checks, "RETRY_SECONDS", 0)
    exchange(old := issuer.token())
    issuer.publish("second")
    assert outcome(exchange, token=issuer.token()) == "ok"
    assert outcome(exchange, token=old) == "InvalidIdentityToken"

    issuer.keys_file.write_text("<html>")
    monkeypatch.setattr(oidc_token_checks, "CACHE_SECONDS", 0)
    assert outcome(exchange, token=issuer.token()) == "ok"
    monkeypatch.setattr(oidc_token_checks, "STALE_SECONDS", 0)
    assert outcome(exchange, token=issuer.token()) == "IDPCommunicationError"


def test_web_identity_sessions_can_be_revoked(issuer, exchange, settings):
    first, second = (using(exchange(issuer.token(sub=subject))) for subject in "12")
    sessions.revoke_sessions(user="oidc:1")
    assert (read_outcome(first), read_outcome(second)) == ("AccessDenied", "ok")

    settings.RS3GW_STS_ACCOUNT = ""
    assert read_outcome(second) == "AccessDenied"
    assert outcome(exchange, token=issuer.token()) == "InvalidIdentityToken"


def test_block_of_a_person_stops_their_web_identity(issuer, exchange):
    first, second = (using(exchange(issuer.token(sub=subject))) for subject in "12")
    sign_on_registers.set_blocked(sso_roles.id_of("1"), blocks=True)
    assert (read_outcome(first), read_outcome(second)) == ("AccessDenied", "ok")
    assert outcome(exchange, token=issuer.token(sub="1")) == "AccessDenied"


def test_new_cluster_secret_ends_only_web_sessions(sts, issuer, exchange, settings, monkeypatch):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_CLUSTER_SECRET = True, "o" * 40
    current = [settings.RS3GW_CLUSTER_SECRET]
    monkeypatch.setattr(conf.keys, "signing", lambda: current[0])
    monkeypatch.setattr(conf.keys, "accepted", lambda: current)
    of_key, of_web = using(sts.assume_role(**ROLE)), using(exchange(issuer.token()))
    assert read_outcome(of_web) == "ok"
    current[0] = "n" * 40

    assert (read_outcome(of_key), read_outcome(of_web)) == ("ok", "InvalidToken")
