"""Properties of access control lists."""

import json

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import (
    CANNED_ACLS,
    GROUPS,
    PERMISSIONS,
    Acl,
    Grant,
    acl_xml,
    allows,
    canned_acl,
    from_json,
    to_json,
    without_public_grants,
)
from rs3gw.s3.core.policies.acl_documents import AccountDirectory, acl_from_headers, parse_acl
from rs3gw.s3.core.policies.model import ANONYMOUS, Principal

EVERYONE = AccountDirectory(known=lambda _: True, resolve=lambda _: None)
HEADERS = {
    permission: f"x-amz-grant-{permission.lower().replace('_', '-')}" for permission in PERMISSIONS
}
ids = st.text("abc012&<\"'é", min_size=1, max_size=8)
grants = st.builds(Grant, ids | st.sampled_from(sorted(GROUPS)), st.sampled_from(PERMISSIONS))
acls = st.builds(Acl, ids, st.lists(grants, max_size=6).map(tuple))
people = st.sampled_from([ANONYMOUS, Principal("a", "a"), Principal("b", "u", "x")])


def groups_first(acl):
    return Acl(acl.owner, tuple(sorted(acl.grants, key=lambda grant: grant.grantee not in GROUPS)))


@given(acls)
def test_acl_round_trips_through_xml(acl):
    assert parse_acl(acl_xml(acl, str.upper), EVERYONE) == groups_first(acl)


@given(acls)
def test_acl_round_trips_through_json(acl):
    assert from_json(json.loads(json.dumps(to_json(acl)))) == acl


@given(st.sampled_from(sorted(CANNED_ACLS)), ids, ids)
def test_canned_acl_round_trips_through_xml_and_header(name, owner, bucket_owner):
    acl = canned_acl(name, owner=owner, bucket_owner=bucket_owner)
    assert parse_acl(acl_xml(acl, str), EVERYONE) == groups_first(acl)
    headers = {"x-amz-acl": name}
    owners = {"owner": owner, "bucket_owner": bucket_owner}
    assert acl_from_headers(headers, **owners, directory=EVERYONE) == acl


@given(st.lists(st.builds(Grant, st.text("abc", min_size=1) | st.sampled_from(sorted(GROUPS)),
                          st.sampled_from(PERMISSIONS)), min_size=1, max_size=6))  # fmt: skip
def test_grants_round_trip_through_headers(found):
    headers = {}
    for grant in found:
        kind = "uri" if grant.grantee in GROUPS else "id"
        values = headers.setdefault(HEADERS[grant.permission], [])
        values.append(f'{kind}="{grant.grantee}"')
    joined = {name: ", ".join(values) for name, values in headers.items()}
    acl = acl_from_headers(joined, owner="a", bucket_owner="a", directory=EVERYONE)
    assert sorted(map(str, acl.grants)) == sorted(map(str, found))


@given(acls, people, st.sampled_from(PERMISSIONS))
def test_full_control_implies_all_permissions_and_grants_are_additive(acl, who, permission):
    if allows(acl, who, "FULL_CONTROL"):
        assert allows(acl, who, permission)
    if allows(without_public_grants(acl), who, permission):
        assert allows(acl, who, permission)
    assert not allows(without_public_grants(acl), ANONYMOUS, permission)


@given(st.text(max_size=60))
def test_arbitrary_grant_header_parses_or_is_refused(value):
    try:
        found = acl_from_headers(
            {"x-amz-grant-read": value}, owner="a", bucket_owner="a", directory=EVERYONE
        )
    except S3Error as error:
        assert error.code in ("InvalidArgument", "UnresolvableGrantByEmailAddress")
    else:
        assert found.grants
