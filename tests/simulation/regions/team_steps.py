"""Steps of members and of IAM, and what the keys that they make may do afterwards.

A step names a bucket, and is about the account that owns it, in that region. All accounts use the
same names: the person ada, the user ci, and the policy read.
"""

from dataclasses import dataclass, field

from django.contrib.auth import get_user_model

from rs3gw.people import members, services
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3.accounts import access_keys, personal_keys
from tests.integration.s3.sample_policies import policy
from tests.simulation.regions.sites import SECRET, key_of

TEAM_STEPS = ("set_role", "make_personal_key", "call_iam")
ROLES = ("", "reader", "writer", "owner", "owner")
IAM_CALLS = ("create", "attach", "attach", "detach", "rename", "destroy")


@dataclass
class Team:
    """An account in one region. A key is its ID and its secret."""

    role: str = ""
    personal_key: tuple[str, str] | None = None
    user: str = ""
    user_key: tuple[str, str] | None = None
    policy_arn: str = ""
    is_attached: bool = False
    ended_keys: list = field(default_factory=list)


class Teams:
    def __init__(self, sites, met):
        self._sites, self._met = sites, met
        self._teams: dict[tuple, Team] = {}

    def take(self, step, region, account, *arguments):
        team = self._teams.setdefault((region, account), Team())
        with self._sites[region].entered() as site:
            getattr(self, step)(site, account, team, *arguments)

    def set_role(self, _, account, team, role):
        """Let ada join, change her role, or leave with ""."""
        roles = {**members.accounts_of(_ada()), account: role}
        services.set_accounts(_ada(), {name: TeamRole(one) for name, one in roles.items() if one})
        team.role = role
        if not role and team.personal_key:
            team.ended_keys.append(team.personal_key)
            team.personal_key = None
            self._met["member with a key left"] += 1

    def make_personal_key(self, _, account, team):
        if team.role and not team.personal_key:
            owner = personal_keys.owner_of_new_key(_ada(), account)
            key, secret = access_keys.create_access_key(owner=owner)
            team.personal_key = key.access_key_id, secret

    def call_iam(self, site, account, team, what):
        """Call with ada's key if she is an owner, else with the account's; `create` comes first."""
        key = key_of(account), SECRET
        if team.personal_key and team.role == "owner":
            key = team.personal_key
        elif team.personal_key:
            status = site.iam(team.personal_key, "CreateUser", UserName="mine").status
            assert status == 403, f"teams: a {team.role} gets {status} from IAM"

        def call(action, **given):
            answer = site.iam(key, action, **given)
            assert answer.status == 200, f"teams: {action} is refused: {answer.body}"
            return answer

        if not team.user:
            _create(call, team)
        _change(call, team, what)
        count = call("ListUsers").body.count(b"<member>")
        assert count == bool(team.user), f"teams: {account} sees {count} users"
        self._met["IAM called"] += 1

    def check(self, buckets, cut_off):
        """Try each key on each bucket: it works only for its account, in its region.

        The buckets in `cut_off` cannot reach the source of their objects, so they may refuse a
        listing to a key that has the right to it.
        """
        for (region, name), seen in buckets.items() if self._teams else ():
            with self._sites[region].entered() as site:
                for home, team in self._teams.items():
                    for (key, secret), query, may in _expectations(team):
                        status = site.s3(key, "GET", f"/{name}", query, secret=secret).status
                        allowed = (200, 503) if (region, name) in cut_off and not query else (200,)
                        expected = allowed if may and home == (region, seen.owner) else (403,)
                        assert status in expected, f"teams: {home} gets {status} at {region}/{name}"


def _expectations(team):
    if team.personal_key:
        yield team.personal_key, {}, True
        yield team.personal_key, {"acl": ""}, team.role == "owner"
    if team.user_key:
        yield team.user_key, {}, team.is_attached
    for key in team.ended_keys[-2:]:
        yield key, {}, False


def _ada():
    found = get_user_model().objects.filter(username="ada").first()
    return found or services.make_person(username="ada", role=Role.MEMBER)


def _create(call, team):
    team.user = "ci"
    call("CreateUser", UserName="ci")
    key = call("CreateAccessKey", UserName="ci")
    team.user_key = key.element(".//AccessKeyId"), key.element(".//SecretAccessKey")
    made = call("CreatePolicy", PolicyName="read", PolicyDocument=policy("s3:ListBucket"))
    team.policy_arn = made.element(".//Arn")


def _change(call, team, what):
    user = {"UserName": team.user}
    if what == "attach":
        call("AttachUserPolicy", **user, PolicyArn=team.policy_arn)
        team.is_attached = True
    elif what in ("detach", "destroy") and team.is_attached:
        call("DetachUserPolicy", **user, PolicyArn=team.policy_arn)
        team.is_attached = False
    elif what == "rename":
        # The name of an account, which must give the user nothing.
        team.user = "bob" if team.user == "ci" else "ci"
        call("UpdateUser", **user, NewUserName=team.user)
    if what == "destroy":
        call("DeleteAccessKey", **user, AccessKeyId=team.user_key[0])
        call("DeleteUser", **user)
        call("DeletePolicy", PolicyArn=team.policy_arn)
        team.ended_keys.append(team.user_key)
        team.user, team.user_key = "", None
