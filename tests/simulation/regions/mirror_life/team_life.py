"""The steps of two teams, their people and the admins at two mirrored sites.

They use only REST, the admin, S3 and IAM. A site may refuse any step; what it accepts is a fact.
"""

import re
from itertools import count

from django.test import Client

from rs3gw.common import clock
from tests.integration.s3.sample_policies import policy
from tests.simulation.regions.mirror_life import team_rule
from tests.simulation.regions.mirror_life.credentials import FILE, TEAMS, Key, Login, by_password
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.mirror_life.team_rule import PAGE, Facts

OWNERS = {"blue": "ada", "red": "rex"}
WITH_PASSWORD = ("bob", "eve")
# A writer in blue by single sign-on, and a user that blue has made through IAM.
SAM, APP = "sam", "app"
OWNERS_PASSWORD = "the password of both owners"
BLOCK = (
    "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets>"
    "</PublicAccessBlockConfiguration>"
)
TICKS_TO_MEET, TICKS_TO_REPAIR = 4, 20
CUT, FAIL_OVER, MEET = ("cut",), ("fail_over",), ("meet",)


def _is_ok(answer):
    assert answer.status_code != 500, f"server error: {answer.text}"
    return answer.status_code < 300


class TeamLife:
    """While the line is up, each step arrives before the next."""

    def __init__(self, life):
        self._life, self._ticks_to_meet = life, 1
        self.facts, self.credentials, self._numbers = Facts(), [], count()
        self._passwords = {name: {} for name in WITH_PASSWORD}
        self._owners = {team: by_password(OWNERS[team], OWNERS_PASSWORD) for team in TEAMS}
        self._owner_keys = {}
        with life.at("main").entered() as main:
            for team in TEAMS:
                self._create_team(main, team)
            for name in WITH_PASSWORD:
                password = self._new_password(name, is_known=True)
                self.set_role(main, name, "blue", "writer", password=password)
                self.facts.note(main.region, ("password", name), password)
            self._iam(main, "CreateUser")
            self.attach(main, "Attach")
        self._arrive(TICKS_TO_MEET)

    def _create_team(self, node, team):
        node.api(
            "POST", "teams/", {"account": team, "owner": OWNERS[team], "password": OWNERS_PASSWORD}
        )
        made = self._owners[team].rest(node, "POST", "access-keys/").json()
        key, secret = self._owner_keys[team] = made["access_key_id"], made["secret_key"]
        public = policy("s3:GetObject", f"arn:aws:s3:::{team}/{PAGE}", Principal="*")
        for path in ("", f"/{FILE}", f"/{PAGE}"):
            node.s3(key, "PUT", f"/{team}{path}", secret=secret)
        node.s3(key, "PUT", f"/{team}", {"policy": ""}, body=public, secret=secret)

    def take(self, step, site="main", *arguments):
        if step in ("cut", "meet", "fail_over", "pass_days"):
            getattr(self, step)()
            return
        with self._life.at(site).entered() as node:
            getattr(self, step)(node, *arguments)
        if self._life.is_linked:
            self._arrive(1)

    # The line

    @property
    def _nodes(self):
        return [self._life.at("main"), self._life.at("standby")]

    def _tick(self):
        clock.sleep(TICK_SECONDS)
        for node in self._nodes:
            node.tick()

    def _arrive(self, ticks):
        for _ in range(ticks):
            self._tick()
        self.facts.arrive()

    def cut(self):
        self._life.cut()
        self._ticks_to_meet = max(self._ticks_to_meet, TICKS_TO_MEET)

    def fail_over(self):
        self._life.force_over()
        if self._life.is_linked:
            self._arrive(TICKS_TO_MEET)

    def pass_days(self):
        """Behind a cut line, the logs give up the changes that wait."""
        for _ in range(2):
            clock.sleep(86_400)
            self._tick()
        self._ticks_to_meet = TICKS_TO_REPAIR

    def meet(self):
        """Let everything arrive, and check the rule."""
        ticks, self._ticks_to_meet = self._ticks_to_meet, 1
        self._life.mend()
        self._arrive(ticks)
        team_rule.check(self._nodes, self.facts, self.credentials, self._passwords)

    # People

    def _new_password(self, name, *, is_known):
        password = f"a long secret, number {next(self._numbers)}"
        self._passwords[name][password] = is_known
        return password

    def _keep(self, node, credential):
        credential.made_in = node.region, self.facts.period
        if isinstance(credential, Login):
            credential.is_local = bool(credential.browser) or credential.holder == SAM
        self.credentials.append(credential)
        return credential

    def _known_at(self, node, kind, name):
        return [
            one
            for one in self.credentials
            if isinstance(one, kind) and one.holder == name
            if one.made_in[0] == node.region or one.made_in[1] < self.facts.period
        ]

    def log_in(self, node, name):
        """Return a new session, or None if the site refuses the person."""
        if name == SAM:
            return self._sign_on(node)
        for password in reversed(self._passwords[name]):
            browser, form = Client(), {"username": name, "password": password}
            browser.post("/admin/login/", form)
            session = Login(holder=name, password=password, browser=browser)
            if _is_ok(session.rest(node, "GET", "teams/")):
                return self._keep(node, session)
        return None

    def _sign_on(self, node):
        session, before = Login(holder=SAM, browser=Client()), self._role_at(node, SAM, "blue")
        going = session.browser.post("/admin/account/sso/login/").text
        answer = {"code": "any", "state": re.search(r"state=(\w+)", going)[1]}
        session.browser.get("/admin/account/sso/login/callback/", answer)
        if (role := self._role_at(node, SAM, "blue")) != before:
            self.facts.note(node.region, ("role", SAM, "blue"), role, is_new=not before)
        return self._keep(node, session) if _is_ok(session.rest(node, "GET", "teams/")) else None

    def make_token(self, node, name):
        session = self.log_in(node, name)
        if session and _is_ok(made := session.rest(node, "POST", "tokens/")):
            header = f"Token {made.json()['token']}"
            self._keep(node, Login(holder=name, password=session.password, header=header))

    def make_key(self, node, name, team):
        session = self.log_in(node, name)
        if session and _is_ok(made := session.rest(node, "POST", "access-keys/", {"owner": team})):
            key_id, secret = made.json()["access_key_id"], made.json()["secret_key"]
            self._keep(node, Key(holder=name, team=team, key_id=key_id, secret=secret))

    def change_password(self, node, name):
        if session := self.log_in(node, name):
            new = self._new_password(name, is_known=False)
            form = {"old_password": session.password, "new_password1": new, "new_password2": new}
            assert session.browser.post("/admin/password_change/", form).status_code == 302
            session.password = new
            self.facts.note(node.region, ("password", name), new)

    def delete_folder(self, node, name):
        """Ask for a job where the delete of a single object is refused."""
        session = self.log_in(node, name)
        if (
            session
            and session.rest(node, "DELETE", "buckets/blue/object/?key=x").status_code == 503
        ):
            session.rest(node, "POST", "buckets/blue/delete-objects/", {"prefix": "reports/"})

    # Owners

    def _role_at(self, node, name, team):
        teams = {one["account"]: one["members"] for one in node.api("GET", "teams/")["results"]}
        return teams[team].get(name, "")

    def set_role(self, node, name, team, role, **more):
        """Add a member, change their role, or remove them with ""."""
        before, path = self._role_at(node, name, team), f"teams/{team}/members/{name}"
        request = ("PUT", path, {"role": role, **more}) if role else ("DELETE", path)
        if role != before and _is_ok(self._owners[team].rest(node, *request)):
            self.facts.note(node.region, ("role", name, team), role, is_new=not before)
            for key in self._known_at(node, Key, name):
                key.has_ended |= not role and key.team == team

    def _iam(self, node, action, **more):
        return node.iam(self._owner_keys["blue"], action, UserName=APP, **more)

    def attach(self, node, verb):
        arn = "arn:aws:iam::aws:policy/AmazonS3FullAccess"
        is_new = arn.encode() not in self._iam(node, "ListAttachedUserPolicies").body
        if self._iam(node, f"{verb}UserPolicy", PolicyArn=arn).status == 200:
            role = "owner" if verb == "Attach" else ""
            self.facts.note(node.region, ("role", APP, "blue"), role, is_new=is_new)

    def tag_app(self, node):
        tag = {"Tags.member.1.Key": "run", "Tags.member.1.Value": next(self._numbers)}
        self._iam(node, "TagUser", **tag)

    def make_app_key(self, node):
        if (made := self._iam(node, "CreateAccessKey")).status == 200:
            key_id, secret = made.element(".//AccessKeyId"), made.element(".//SecretAccessKey")
            self._keep(node, Key(holder=APP, team="blue", key_id=key_id, secret=secret))

    def revive_app_keys(self, node):
        for key in self._known_at(node, Key, APP):
            for status in ("Inactive", "Active"):
                self._iam(node, "UpdateAccessKey", AccessKeyId=key.key_id, Status=status)

    def lift_public_block(self, node, team):
        key, secret = self._owner_keys[team]
        node.s3(key, "DELETE", f"/{team}", {"publicAccessBlock": ""}, secret=secret)

    # Admins

    def _switch(self, node, name, is_closed, *request):
        if _is_ok(node.rest(*request)):
            self.facts.note(node.region, ("closed", name), is_closed)

    def block(self, node, name, is_closed):
        if _is_ok(node.rest("PATCH", f"people/{name}/", {"is_active": not is_closed})):
            self.facts.note(node.region, ("closed", name), is_closed)
            for team in () if is_closed else TEAMS:
                self.facts.note(node.region, ("closed", f"{name}@{team}"), False)

    def disable_member(self, node, name, team):
        for user in node.api("GET", "s3-users/")["results"]:
            if (user["display_name"], user["account_id"]) == (name, team):
                path = f"s3-users/{user['user_id']}/"
                self._switch(node, f"{name}@{team}", True, "PATCH", path, {"is_enabled": False})

    def disable_team(self, node, team, is_closed):
        change = {"is_enabled": not is_closed}
        self._switch(node, team, is_closed, "PATCH", f"s3-users/{team}/", change)

    def rename_team(self, node, team):
        node.rest("PATCH", f"s3-users/{team}/", {"display_name": f"Team {next(self._numbers)}"})

    def block_public(self, node, team, is_closed):
        path, text = f"buckets/{team}/settings/public_access_block/", BLOCK if is_closed else ""
        self._switch(node, f"{team}/{PAGE}", is_closed, "PUT", path, {"document": text})

    def change_key(self, node, name, how):
        """`disable`, `delete` or `extend` the newest key of somebody."""
        for key in self._known_at(node, Key, name)[-1:]:
            path = f"access-keys/{key.key_id}/"
            if how == "extend":
                node.rest("PATCH", path, {"ends_at": f"{2100 + next(self._numbers)}-01-01T00:00Z"})
            else:
                method = "DELETE" if how == "delete" else "PATCH"
                key.has_ended |= _is_ok(node.rest(method, path, {"is_enabled": False}))

    def reset_password(self, node, name):
        password = self._new_password(name, is_known=True)
        if _is_ok(node.rest("PATCH", f"people/{name}/", {"password": password})):
            self.facts.note(node.region, ("password", name), password)
            for login in self._known_at(node, Login, name):
                login.has_ended = True
