"""A team's applications are IAM users, so their keys outlive the owner who made them.

Each step is an IAM call of that owner, with IAM's policies and limits and the standby's refusal.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.s3.accounts import iam_entities, makers
from rs3gw.s3.core import xml
from rs3gw.s3.core.policies import templates
from rs3gw.s3.iam import call_checks, iam_endpoint
from rs3gw.s3.iam.core.query_protocol import Parameters
from rs3gw.s3.iam.iam_calls import Call
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.s3.request import S3Request
from rs3gw.storage.models import Bucket

POLICY_NAME = "chosen-buckets"


@dataclass(frozen=True, slots=True)
class Application:
    name: str
    user: S3User
    keys: list[AccessKey]

    @property
    def made_by(self) -> str:
        return makers.of_user(self.user.user_id)

    @property
    def access(self) -> str:
        """What it may do, in words; "" unless all its rights were chosen on the page."""
        user = self.user
        if user.groups or user.attached_policies or list(user.policies) != [POLICY_NAME]:
            return ""
        return templates.describe_template_policy(user.policies[POLICY_NAME])


def applications_of(team: str) -> list[Application]:
    _authorize(team, "ListUsers")
    users = iam_entities.users_of(team)
    rows = {user.user_id: user for user in users}
    found = {
        one.entity_id: Application(one.name, rows[one.entity_id], [])
        for one in iam_entities.entities_of(team, "user")
        if one.entity_id in rows
    }
    for key in AccessKey.objects.filter(owner__in=users.values("user_id")).order_by("created_at"):
        if key.owner in found:
            found[key.owner].keys.append(key)
    return sorted(found.values(), key=lambda one: one.name.lower())


def create(team: str, name: str, access: str, buckets: Sequence[str]) -> tuple[str, str]:
    """Create an application with one of `templates.TEMPLATES`; return its key's ID and secret."""
    policy = {
        "PolicyName": POLICY_NAME,
        "PolicyDocument": templates.policy_for_buckets(access, buckets),
    }
    # The later steps are checked first, so that a refusal leaves no user behind.
    Parameters(policy).document()
    for action in ("PutUserPolicy", "CreateAccessKey"):
        _authorize(team, action, UserName=name)
    _call(team, "CreateUser", UserName=name)
    _call(team, "PutUserPolicy", UserName=name, **policy)
    return add_key(team, name)


def add_key(team: str, name: str) -> tuple[str, str]:
    key = xml.parse(_call(team, "CreateAccessKey", UserName=name).encode())
    return key.findtext("AccessKeyId", ""), key.findtext("SecretAccessKey", "")


def delete_key(team: str, name: str, access_key_id: str) -> None:
    _call(team, "DeleteAccessKey", UserName=name, AccessKeyId=access_key_id)


def remove(team: str, name: str) -> None:
    """Delete an application that has no keys."""
    _authorize(team, "DeleteUser", UserName=name)
    for one in applications_of(team):
        if one.name == name and one.access and one.user.is_enabled and not one.keys:
            _call(team, "DeleteUserPolicy", UserName=name, PolicyName=POLICY_NAME)
    _call(team, "DeleteUser", UserName=name)


def _request(team: str) -> S3Request:
    return current_actor().s3_request(Bucket(owner=team), "Unknown")


def _authorize(team: str, action: str, **given: str) -> None:
    request = _request(team)
    call = Call(request.caller, current_actor().name, Parameters({"Action": action, **given}))
    call_checks.authorize(request, call, "user")


def _call(team: str, action: str, **given: str) -> str:
    parameters, author = Parameters({"Action": action, **given}), current_actor().name
    run = iam_endpoint.ACTIONS[action]
    return iam_endpoint.run_action(_request(team), author, run, parameters) or ""
