"""Policies decide as the examples of the AWS documentation say."""

import json

import pytest

from rs3gw.s3.core.policies.model import ANONYMOUS, PolicyQuery, Principal, is_public
from rs3gw.s3.core.policies.policy_parser import parse_bucket_policy, parse_user_policy

OWNER = Principal("111122223333", "111122223333")
OTHER = Principal("444455556666", "444455556666")
BOB = Principal("444455556666", "AIDABOB", "bob")
CAROL = Principal("444455556666", "AIDACAROL", "carol")
BUCKET = "arn:aws:s3:::photos"


def bucket_policy(*statements, version="2012-10-17"):
    full = [
        {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
        | ({} if "NotPrincipal" in statement else {"Principal": "*"})
        | statement
        for statement in statements
    ]
    text = json.dumps({"Version": version, "Statement": full})
    return parse_bucket_policy(text, bucket="photos")


def user_policy(version="2012-10-17", **statement):
    full = {"Effect": "Allow"} | statement
    for name in ("Action", "Resource"):
        full |= {} if f"Not{name}" in full else {name: statement.get(name, "*")}
    return parse_user_policy(json.dumps({"Version": version, "Statement": full}))


def access_request(principal=OTHER, action="s3:GetObject", resource=f"{BUCKET}/cat.jpg", **context):
    return PolicyQuery(principal, action, resource, {"aws:sourceip": ("203.0.113.9",)} | context)


def test_public_policy_allows_only_listed_action_and_resource():
    policy = bucket_policy({"Action": ["s3:GetObject"], "Resource": [f"{BUCKET}/*"]})
    assert policy.decide(access_request(ANONYMOUS)) == "allow"
    assert policy.decide(access_request(ANONYMOUS, action="s3:PutObject")) == "none"
    assert policy.decide(access_request(ANONYMOUS, resource=BUCKET)) == "none"


def test_explicit_deny_wins_in_any_statement_order():
    allow, deny = {"Action": "s3:*"}, {"Effect": "Deny", "Action": "s3:DeleteObject"}
    for policy in (bucket_policy(allow, deny), bucket_policy(deny, allow)):
        assert policy.decide(access_request(action="s3:DeleteObject")) == "deny"
        assert policy.decide(access_request()) == "allow"


@pytest.mark.parametrize(
    ("principal", "who"),
    [
        ({"AWS": "444455556666"}, (OTHER, BOB, CAROL)),
        ({"AWS": ["111122223333", "arn:aws:iam::444455556666:root"]}, (OWNER, OTHER, BOB, CAROL)),
        ({"AWS": "arn:aws:iam::444455556666:user/bob"}, (BOB,)),
        ({"AWS": "arn:aws:iam:::user/AIDABOB"}, (BOB,)),
        ({"AWS": "arn:aws:iam:::user/444455556666"}, (OTHER,)),
        ({"AWS": "arn:aws:iam:::user/bob"}, ()),
        ({"CanonicalUser": "111122223333"}, (OWNER,)),
        ({"AWS": "*"}, (OWNER, OTHER, BOB, CAROL, ANONYMOUS)),
        ({"AWS": "arn:aws:iam::444455556666:role/bob"}, ()),
        ({"Service": "logging.s3.amazonaws.com"}, ()),
    ],
)
def test_principal_matches_only_named_identities(principal, who):
    policy = bucket_policy({"Principal": principal})
    everyone = (OWNER, OTHER, BOB, CAROL, ANONYMOUS)
    assert {p for p in everyone if policy.decide(access_request(p)) == "allow"} == set(who)


def test_user_arn_without_account_refers_to_bucket_owner_account():
    policy = bucket_policy({"Principal": {"AWS": "arn:aws:iam:::user/bob"}})
    assert (
        policy.decide(access_request(BOB, **{"aws:resourceaccount": ("444455556666",)})) == "allow"
    )
    assert (
        policy.decide(access_request(BOB, **{"aws:resourceaccount": ("111122223333",)})) == "none"
    )


def test_service_principal_matches_service_name_in_context():
    policy = bucket_policy({"Principal": {"Service": "logging.s3.amazonaws.com"}})
    context = {"aws:principalservicename": ("logging.s3.amazonaws.com",)}
    assert policy.decide(access_request(ANONYMOUS, **context)) == "allow"


def test_by_name_policy_query_ignores_account_wide_allow_but_not_deny():
    policy = bucket_policy({"Principal": {"AWS": "444455556666"}})
    deny = bucket_policy({"Principal": {"AWS": "444455556666"}, "Effect": "Deny"})
    by_name = PolicyQuery(BOB, "s3:GetObject", BUCKET, {}, by_name=True)
    assert policy.decide(by_name) == "none"
    assert deny.decide(by_name) == "deny"


def test_not_principal_denies_everyone_but_those_named():
    named = ["arn:aws:iam::444455556666:user/bob", "arn:aws:iam::444455556666:root"]
    policy = bucket_policy({"Effect": "Deny", "NotPrincipal": {"AWS": named}})
    asked = (OWNER, OTHER, BOB, CAROL, ANONYMOUS)
    assert [policy.decide(access_request(p)) for p in asked] == [
        "deny",
        "none",
        "none",
        "deny",
        "deny",
    ]


def test_actions_are_case_insensitive_and_support_wildcards():
    policy = user_policy(Action=["S3:get*", "s3:Put?bject"])
    for action in ("s3:GetObject", "s3:GetBucketAcl", "s3:PutObject"):
        assert policy.decide(access_request(action=action)) == "allow"
    for action in ("s3:PutBucketAcl", "s3:ListBucket", "s3:PutObjectAcl"):
        assert policy.decide(access_request(action=action)) == "none"


def test_not_action_and_not_resource_mean_everything_else():
    policy = user_policy(NotAction="s3:Delete*", NotResource=f"{BUCKET}/secret/*")
    assert policy.decide(access_request()) == "allow"
    assert policy.decide(access_request(action="s3:DeleteObject")) == "none"
    assert policy.decide(access_request(resource=f"{BUCKET}/secret/a")) == "none"


def test_resources_are_case_sensitive_and_wildcards_match_any_character():
    policy = user_policy(Resource=[f"{BUCKET}/a?c/*.jpg"])
    assert policy.decide(access_request(resource=f"{BUCKET}/a/c/x\ny/é.jpg")) == "allow"
    assert policy.decide(access_request(resource=f"{BUCKET}/abc/x.JPG")) == "none"
    assert policy.decide(access_request(resource=f"{BUCKET}/ac/x.jpg")) == "none"


def test_account_in_bucket_arn_is_ignored():
    policy = bucket_policy({"Resource": "arn:aws:s3::tenant:photos/*"})
    assert policy.decide(access_request()) == "allow"


def test_username_variable_limits_user_to_home_prefix():
    policy = user_policy(Resource=f"{BUCKET}/home/${{aws:username}}/*")
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/home/bob/x")) == "allow"
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/home/carol/x")) == "none"
    assert policy.decide(access_request(OTHER, resource=f"{BUCKET}/home//x")) == "none"


def test_wildcard_in_username_is_matched_literally():
    policy = user_policy(Resource=f"{BUCKET}/home/${{aws:username}}/*")
    star = Principal("444455556666", "AIDASTAR", "*")
    assert policy.decide(access_request(star, resource=f"{BUCKET}/home/bob/x")) == "none"
    assert policy.decide(access_request(star, resource=f"{BUCKET}/home/*/x")) == "allow"


def test_variables_are_literal_in_2008_policy_version():
    policy = user_policy(version="2008-10-17", Resource=f"{BUCKET}/${{aws:username}}")
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/bob")) == "none"
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/${{aws:username}}")) == "allow"


def test_variables_support_defaults_and_special_characters():
    policy = user_policy(Resource=f"{BUCKET}/${{aws:username, 'guest'}}/${{*}}${{?}}${{$}}")
    assert policy.decide(access_request(OTHER, resource=f"{BUCKET}/guest/*?$")) == "allow"
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/bob/*?$")) == "allow"
    assert policy.decide(access_request(BOB, resource=f"{BUCKET}/bob/xx$")) == "none"


def test_request_context_cannot_override_identity_keys():
    policy = user_policy(Condition={"StringEquals": {"aws:username": "bob"}})
    assert policy.decide(access_request(BOB)) == "allow"
    assert policy.decide(access_request(CAROL, **{"aws:username": ("bob",)})) == "none"
    assert policy.decide(access_request(ANONYMOUS, **{"aws:userid": ("bob",)})) == "none"


def test_listing_can_be_limited_to_a_prefix():
    condition = {"StringLike": {"s3:prefix": ["", "home/", "home/${aws:username}/*"]}}
    policy = user_policy(Action="s3:ListBucket", Resource=BUCKET, Condition=condition)
    listing = {"principal": BOB, "action": "s3:ListBucket", "resource": BUCKET}
    assert policy.decide(access_request(**listing, **{"s3:prefix": ("home/bob/a",)})) == "allow"
    assert policy.decide(access_request(**listing, **{"s3:prefix": ("home/carol/a",)})) == "none"
    assert policy.decide(access_request(**listing, **{"s3:prefix": ("",)})) == "allow"
    assert policy.decide(access_request(**listing)) == "none"


def test_policy_can_require_encrypted_uploads():
    key = "s3:x-amz-server-side-encryption"
    policy = bucket_policy(
        {"Effect": "Deny", "Condition": {"StringNotEquals": {key: "AES256"}}},
        {"Action": "s3:PutObject"},
    )
    put = {"action": "s3:PutObject"}
    assert policy.decide(access_request(**put)) == "deny"
    assert policy.decide(access_request(**put, **{key: ("aws:kms",)})) == "deny"
    assert policy.decide(access_request(**put, **{key: ("AES256",)})) == "allow"


ALL_PUBLIC = [{}, {"Principal": {"AWS": ["1", "*"]}}, {"Action": "s3:GetObject"}]
FIXED = [
    {"StringEquals": {"aws:SourceVpc": "vpc-91237329"}},
    {"StringLike": {"aws:PrincipalOrgID": "o-1"}},
    {"StringEquals": {"aws:PrincipalAccount": ["1", "2"]}},
    {"StringEquals": {"s3:DataAccessPointAccount": "1"}},
    {"ArnLike": {"s3:DataAccessPointArn": "arn:aws:s3:us-west-2:123456789012:accesspoint/*"}},
    {"StringLike": {"s3:DataAccessPointArn": "arn:aws:s3:us-west-2:1234:accesspoint/*"}},
    {"IpAddress": {"aws:SourceIp": "10.0.0.0/32"}},
    {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "2001:db8::/32"]}},
]
NOT_FIXED = [
    {"StringLike": {"aws:SourceVpc": "vpc-*"}},
    {"StringLike": {"s3:DataAccessPointArn": "arn:aws:s3:*:1234:accesspoint/*"}},
    {"ArnLike": {"s3:DataAccessPointArn": "arn:aws:s3:us-west-2:*:accesspoint/*"}},
    {"StringEquals": {"aws:SourceVpc": "${aws:username}"}},
    {"StringNotEquals": {"aws:SourceVpc": "vpc-91237329"}},
    {"StringEqualsIfExists": {"aws:SourceVpc": "vpc-91237329"}},
    {"ForAllValues:StringEquals": {"aws:SourceVpc": "vpc-91237329"}},
    {"StringEquals": {"s3:prefix": "public/"}},
    {"IpAddress": {"aws:SourceIp": "0.0.0.0/0"}},
    {"IpAddress": {"aws:SourceIp": ["10.0.0.0/32", "128.0.0.0/1"]}},
    {"IpAddress": {"aws:SourceIp": "2000::/3"}},
    {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/32"}},
]


@pytest.mark.parametrize("statement", ALL_PUBLIC + [{"Condition": c} for c in NOT_FIXED])
def test_unrestricted_wildcard_principal_is_public(statement):
    assert is_public(bucket_policy({"Principal": {"AWS": "1"}}, statement))


@pytest.mark.parametrize(
    "statement",
    [{"Condition": c} for c in FIXED]
    + [{"Principal": {"AWS": "1"}}, {"Effect": "Deny"}, {"Effect": "Deny", "NotPrincipal": "*"}],
)
def test_restricted_policy_is_not_public(statement):
    assert not is_public(bucket_policy(statement))


@pytest.mark.parametrize(
    "pattern",
    ["*a" * 5000 + "b", "*" * 9000, "*?" * 5000, "*" + "?a" * 4000 + "b*", "*a?" * 3000 + "*b"],
)
@pytest.mark.timeout(30)  # A matcher that goes back over its steps would take years.
def test_pathological_pattern_is_matched_quickly(pattern):
    policy = user_policy(Resource=[f"arn:{pattern}"])
    assert policy.decide(access_request(resource="arn:" + "a" * 1100)) in {"allow", "none"}
