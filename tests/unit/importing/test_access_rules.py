"""Which keys arrive turned off, given MinIO's settings, variables and records."""

import base64
import json

import msgspec
import pytest

from rs3gw.importing.minio.core import access_rules, exports, known_settings, stored_settings
from rs3gw.importing.minio.core.exports import Contents, Key
from rs3gw.importing.minio.core.policy_conversion import convert
from rs3gw.importing.minio.core.server_config import ServerConfig

ROOT = "minio-root"
OF_ROOT, OF_ANN = {ROOT, "key-of-root"}, {"ann", "key-of-ann"}
EVERYONE = OF_ROOT | OF_ANN | {"bob"}
BEFORE, REVOKED = "2026-10-01T00:00:00Z", "2026-10-02T00:00:00.000000001Z"
JUST_AFTER = "2026-10-02T00:00:00.000000002Z"


def allow(resource, action="s3:*", **more):
    statement = {"Effect": "Allow", "Action": [action], "Resource": [f"arn:aws:s3:::{resource}"]}
    return {"Version": "2012-10-17", "Statement": [statement | more]}


def user(**more):
    return {"version": 1, "credentials": {"secretKey": "secret-key", "status": "on"}, **more}


def service_account(owner, **claims):
    claims = {"parent": owner, "sa-policy": "inherited-policy", **claims}
    token = f"a.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode()}.c"
    credentials = {"secretKey": "secret-key", "parentUser": owner, "sessionToken": token}
    return {"version": 1, "credentials": credentials}


STAFF = {"version": 1, "status": "enabled", "members": ["bob"]}
FILES = {
    "users/ann/identity.json": user(),
    "users/bob/identity.json": user(),
    "service-accounts/key-of-ann/identity.json": service_account("ann"),
    "service-accounts/key-of-root/identity.json": service_account(ROOT),
    "groups/staff/members.json": STAFF,
    "policies/photos/policy.json": {"Version": 1, "Policy": allow("photos/*")},
    "policies/logs/policy.json": {"Version": 1, "Policy": allow("logs-*")},
    "policydb/users/ann.json": {"policy": "photos"},
    "policydb/groups/staff.json": {"policy": "logs"},
}


def read_iam(changed=None, unknown_files=()):
    files = {name: json.dumps(one).encode() for name, one in (FILES | (changed or {})).items()}
    return stored_settings.iam(files, unknown_files)


def turned_off(*, variables=None, config="", iam=None, buckets=None):
    iam = iam or read_iam()
    settings = ServerConfig(variables or {}, ServerConfig.parse(config).sections)
    found = access_rules.find_restrictions(settings, Contents(buckets or {}, {}, iam))
    return set(access_rules.restricted_keys(found, {**iam.keys, ROOT: Key(ROOT, "")}, iam, ROOT))


def bucket_files(**fields):
    return stored_settings.bucket_files(b"\1\0\1\0" + msgspec.msgpack.encode(fields))


USUAL_VARIABLES = """
    ROOT_USER ROOT_PASSWORD_FILE ACCESS_KEY_FILE KMS_SECRET_KEY_FILE UPDATE_MINISIGN_PUBKEY
    CONFIG_ENV_FILE BROWSER BROWSER_REDIRECT_URL SERVER_URL PROMETHEUS_AUTH_TYPE CONSOLE_ADDRESS
    VOLUMES OPTS REGION_NAME SITE_REGION DOMAIN API_REQUESTS_MAX COMPRESSION_ENABLE SCANNER_SPEED
    NOTIFY_WEBHOOK_ENABLE_primary AUDIT_WEBHOOK_AUTH_TOKEN IDENTITY_OPENID_CONFIG_URL_keycloak
    DATA_DIR API_PORT_NUMBER CONSOLE_PORT_NUMBER SCHEME SKIP_CLIENT FORCE_NEW_KEYS DEFAULT_BUCKETS
    DISTRIBUTED_MODE_ENABLED SERVER_ROOT_USER STARTUP_TIMEOUT OPERATOR_VERSION ARGS
    SERVICE_HOST SERVICE_PORT_HTTP PORT PORT_9000_TCP PORT_9000_TCP_ADDR AUTH_PROXY_SERVICE_HOST
    BUCKET BUCKET_NAME ENDPOINT USE_SSL API_PORT PUBLIC_URL VERSION KMS_AUTO_ENCRYPTION
"""


@pytest.mark.parametrize("name", USUAL_VARIABLES.split())
def test_usual_variable_turns_no_key_off(name):
    assert turned_off(variables={f"MINIO_{name}": "value"}) == set()


@pytest.mark.parametrize(
    ("config", "variables", "expected"),
    [
        ("api root_access=off", {}, OF_ROOT),
        ("api root_access=on", {"MINIO_API_ROOT_ACCESS": "false"}, OF_ROOT),
        ("api root_access=off", {"MINIO_API_ROOT_ACCESS": "on"}, set()),
        ("identity_ldap enable= server_addr=ldap:389", {}, EVERYONE - OF_ROOT),
        ("identity_ldap enable=off server_addr=ldap:389", {}, set()),
        ("", {"MINIO_IDENTITY_LDAP_SERVER_ADDR": "ldap:389"}, EVERYONE - OF_ROOT),
        ("identity_openid:sso config_url=https://sso.example.com", {}, set()),
        ("policy_plugin url=http://plugin", {}, EVERYONE),
        ("", {"MINIO_POLICY_OPA_URL": "http://opa"}, EVERYONE),
        ("", {"MINIO_IAM_OPA_URL": "http://opa"}, EVERYONE),
        ("etcd endpoints=http://etcd", {}, EVERYONE),
        ("api writes=off", {}, EVERYONE),
        ("firewall networks=10.0.0.0/8", {}, EVERYONE),
        ("firewall enable=off networks=10.0.0.0/8", {}, set()),
        ("", {"MINIO_ALLOWED_HOSTS": "a"}, EVERYONE),
        ("", {"MINIO_LOCKDOWN": "on"}, EVERYONE),
        ("", {"MINIO_LOCKDOWN": ""}, set()),
    ],
)
def test_setting_turns_off_the_keys_that_it_concerns(config, variables, expected):
    assert turned_off(config=config, variables=variables) == expected


KEY_OF_ANN = "service-accounts/key-of-ann/identity.json"


@pytest.mark.parametrize(
    ("name", "record", "expected"),
    [
        ("users/ann/identity.json", user(isActive=False), OF_ANN),
        ("users/ann/identity.json", user(version=2), OF_ANN),
        ("users/ann/identity.json", user(networks=[]), set()),
        ("groups/staff/members.json", STAFF | {"until": BEFORE}, {"bob"}),
        ("policydb/users/ann.json", {"policy": "photos", "boundary": "logs"}, OF_ANN),
        ("policies/logs/policy.json", {"Policy": allow("*"), "Suspended": True}, {"bob"}),
        ("policies/logs/policy.json", {"Policy": allow("*") | {"Boundary": "a"}}, {"bob"}),
        ("policies/photos/policy.json", {"Policy": allow("*", Unless="a")}, OF_ANN),
        (KEY_OF_ANN, service_account("ann", ldapUser="ann"), {"key-of-ann"}),
        (KEY_OF_ANN, service_account("ann", roleArn="role"), {"key-of-ann"}),
        (KEY_OF_ANN, service_account("ann", parent="bob"), {"key-of-ann"}),
        (KEY_OF_ANN, service_account("ann", **{"sa-policy": "other"}), {"key-of-ann"}),
        ("users/ann/identity.json", user(revokedBefore=REVOKED), {"key-of-ann"}),
    ],
)
def test_record_turns_off_the_keys_that_it_concerns(name, record, expected):
    assert turned_off(iam=read_iam({name: record})) == expected


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("iam/users/ann/limits.json", OF_ANN),
        ("iam/policydb/service-accounts/key-of-ann.json", {"key-of-ann"}),
        ("iam/groups/staff/limits.json", {"bob"}),
        ("firewall.json", EVERYONE),
    ],
)
def test_unknown_file_turns_off_the_keys_that_it_concerns(name, expected):
    assert turned_off(iam=read_iam(unknown_files=[name])) == expected


@pytest.mark.parametrize(
    ("bucket", "expected"), [("photos", OF_ANN), ("logs-1", {"bob"}), ("photos-2", set())]
)
def test_unknown_field_of_a_bucket_turns_off_the_keys_that_reach_it(bucket, expected):
    assert turned_off(buckets={bucket: bucket_files(Firewall=b"x")}) == expected | OF_ROOT
    assert turned_off(buckets={bucket: bucket_files(Firewall=b"", Name=bucket)}) == set()


def test_what_may_change_objects_is_refused_by_name():
    config = ServerConfig.parse("dedup mode=on\ncache drives=/cache commit=writeback")
    contents = Contents({"photos": bucket_files(CompressionConfigJSON=b"x")}, {}, read_iam())
    reasons = " ".join(access_rules.reasons_to_refuse(config, contents))
    assert all(name in reasons for name in ("dedup mode", "CompressionConfigJSON", "writeback"))
    with pytest.raises(ValueError, match="newer format"):
        stored_settings.bucket_files(b"\1\0\2\0\x80")
    with pytest.raises(ValueError, match="newer format"):
        stored_settings.check_iam_format(b'{"version":2}')


@pytest.mark.parametrize(("effect", "expected"), [("Allow", set()), ("Deny", {"key-of-ann"})])
def test_former_group_of_a_key_counts_only_if_it_denies(effect, expected):
    key = service_account("ann")
    key["credentials"]["groups"] = ["staff"]
    changed = {KEY_OF_ANN: key, "policies/logs/policy.json": allow("logs", Effect=effect)}
    assert turned_off(iam=read_iam(changed)) == expected


def test_key_ends_when_its_token_does():
    iam = read_iam({KEY_OF_ANN: service_account("ann", exp=86_400)})
    assert iam.keys["key-of-ann"].ends_at.isoformat() == "1970-01-02T00:00:00+00:00"


def test_export_without_claims_keeps_the_policy_of_a_service_account():
    key = {"parent": ROOT, "secretKey": "s", "status": "on", "claims": None}
    empty = {
        name: {} for name in ("policies", "users", "groups", "user_mappings", "group_mappings")
    }
    iam = exports.parse_iam(empty | {"svcaccts": {"key": key | {"sessionPolicy": allow("a")}}})
    assert (iam.keys["key"].policy, iam.restrictions) == (allow("a"), ())


@pytest.mark.parametrize("name", FILES)
def test_deleted_record_of_silo_is_not_imported(name):
    iam = read_iam({name: {"version": 1, "deleted": True, "credentials": {}}})
    assert iam.is_of_silo and not read_iam().is_of_silo
    assert (iam.keys, iam.users, iam.groups) != (
        read_iam().keys,
        read_iam().users,
        read_iam().groups,
    )


@pytest.mark.parametrize(("granted_at", "is_valid"), [(BEFORE, False), (JUST_AFTER, True)])
def test_new_user_of_silo_has_only_what_was_granted_after_the_deletion(granted_at, is_valid):
    changed = {
        "users/bob/identity.json": user(revokedBefore=REVOKED),
        "groups/staff/members.json": STAFF | {"memberGrants": {"bob": granted_at}},
        "policydb/users/bob.json": {"policy": "photos", "updatedAt": granted_at},
    }
    assert read_iam(changed).policies_of("bob") == ({"photos", "logs"} if is_valid else set())


def test_policy_of_silo_allows_less():
    def actions(document, *, is_silo):
        statements = json.loads(convert(document, [], is_silo=is_silo))["Statement"]
        return {action for one in statements for action in one["Action"]}

    deleting = allow("photos/*", "s3:DeleteObject")
    assert actions(deleting, is_silo=False) == {"s3:DeleteObject", "s3:DeleteObjectVersion"}
    assert actions(deleting, is_silo=True) == {"s3:DeleteObject"}
    of_bucket = {"s3:PutBucketPolicy", "s3:PutLifecycleConfiguration", "s3:Delete*"}
    assert of_bucket <= actions(allow("photos/*"), is_silo=False)
    assert not (of_bucket | {"s3:DeleteBucket"}) & actions(allow("photos/*"), is_silo=True)
    assert of_bucket <= actions(allow("*"), is_silo=True)


@pytest.mark.parametrize(
    "name",
    ["API_CLIENT_IP_FILTER", "ACCESS_CONTROL_FILE", "MFA_URL", "USER_LOCKOUT", "BUCKET_FIREWALL"],
)
def test_one_word_that_clients_use_does_not_make_a_variable_harmless(name):
    treatment = known_settings.look_up_variable(f"MINIO_{name}")
    assert treatment is known_settings.Treatment.UNKNOWN
