"""Nobody reads without the right: not the other account, a stranger, or one whose access ended."""

import json
from functools import partial

from tests.life.feature_kit import at_rest, client_episode, episode, only_if, step
from tests.life.world.http_calls import secret_of

PRIVATE = {"plain": "bob", "versions": "bob", "sealed": "alice"}
PASSWORD = "seven long words that nobody would guess"
MAY_LIST = {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::plain"}
NO_PUBLIC_ACLS = b"""<PublicAccessBlockConfiguration>
<IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>"""
WITH_ACLS = b"""<OwnershipControls><Rule>
<ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule></OwnershipControls>"""


def _policy(**changes):
    return json.dumps({"Version": "2012-10-17", "Statement": [MAY_LIST | changes]})


class Access:
    """A right to list a bucket. Each method in `ENDINGS` ends it, and returns the reply.

    Attributes:
        ending: It is in doubt if an accident may have undone the end.
        giving: The same for its beginning; None unless it has worked, and nobody tried to end it.
    """

    ending = giving = None

    def __init__(self, name):
        self.name = name


class Key(Access):
    ENDINGS = ("disable", "remove", "limit", "replace")

    def give(self, node, owner="alice"):
        key = {"access_key_id": self.name, "secret_key": secret_of(self.name)}
        return node.post("access-keys/", owner=owner, **key)

    def works_at(self, node):
        return node.s3(self.name, "GET", "/plain")

    def disable(self, node):
        return node.rest("PATCH", f"access-keys/{self.name}/", is_enabled=False)

    def remove(self, node):
        return node.rest("DELETE", f"access-keys/{self.name}/")

    def limit(self, node):
        return node.rest("PATCH", f"access-keys/{self.name}/", policy=_policy(Effect="Deny"))

    def replace(self, node):
        return node.post(f"access-keys/{self.name}/rotate/", overlap_seconds=0)


class User(Key):
    ENDINGS = ("disable", "remove", "limit")

    def give(self, node):
        is_made = node.post("s3-users/", user_id=self.name, account_id="alice")
        return is_made and super().give(node, self.name) and self.allow(node)

    def allow(self, node):
        return node.rest("PUT", f"s3-users/{self.name}/policies/list/", policy=_policy())

    def disable(self, node):
        return node.rest("PATCH", f"s3-users/{self.name}/", is_enabled=False)

    def remove(self, node):
        return super().remove(node) and node.rest("DELETE", f"s3-users/{self.name}/")

    def limit(self, node):
        return node.rest("DELETE", f"s3-users/{self.name}/policies/list/")


class Group(User):
    def allow(self, node):
        return (
            node.rest("PUT", f"s3-policies/{self.name}/", policy=_policy())
            and node.rest("PUT", f"s3-groups/{self.name}/")
            and node.post(f"s3-policies/{self.name}/attach/", group=self.name)
            and node.post(f"s3-groups/{self.name}/add/", user=self.name)
        )

    def disable(self, node):
        return node.rest("PUT", f"s3-groups/{self.name}/", is_enabled=False)

    def remove(self, node):
        path = f"s3-groups/{self.name}/"
        return node.post(f"{path}remove/", user=self.name) and node.rest("DELETE", path)

    def limit(self, node):
        path = f"s3-policies/{self.name}/"
        return node.post(f"{path}detach/", group=self.name) and node.rest("DELETE", path)


class Person(Access):
    ENDINGS = ("disable", "remove", "replace")

    def give(self, node):
        return node.post("people/", username=self.name, role="admin", password=PASSWORD)

    def works_at(self, node):
        return node.rest("GET", "buckets/plain/objects/", login=f"{self.name}:{PASSWORD}")

    def disable(self, node):
        return node.rest("PATCH", f"people/{self.name}/", is_active=False)

    def remove(self, node):
        return node.rest("DELETE", f"people/{self.name}/")

    def replace(self, node):
        return node.rest("PATCH", f"people/{self.name}/", password=PASSWORD.upper())


class Member(Person):
    def give(self, node):
        path = f"teams/alice/members/{self.name}/"
        return node.rest("PUT", path, role="reader", password=PASSWORD)

    def remove(self, node):
        return node.rest("DELETE", f"teams/alice/members/{self.name}/")


class Guest(Member):
    def give(self, node):
        code = only_if(node.post("teams/alice/invitations/", role="reader"))["code"]
        return node.post("invitations/sign-up/", code=code, username=self.name, password=PASSWORD)


class Policy(Access):
    """It opens its bucket to everybody, so the other kinds must ask for another one."""

    ENDINGS = ("remove",)

    def give(self, node):
        document = _policy(Principal="*", Resource="arn:aws:s3:::versions").encode()
        return node.s3("alice", "PUT", "/versions", {"policy": ""}, document)

    def works_at(self, node):
        return node.s3("", "GET", "/versions")

    def remove(self, node):
        return node.s3("alice", "DELETE", "/versions", {"policy": ""})


class Acl(Access):
    ENDINGS = ("disable", "remove")

    def _change(self, node, method, setting, **more):
        return node.s3("bob", method, "/sealed", {setting: ""}, **more)

    def give(self, node):
        return (
            self._change(node, "PUT", "ownershipControls", body=WITH_ACLS)
            and self._change(node, "DELETE", "publicAccessBlock")
            and self._change(node, "PUT", "acl", headers={"x-amz-acl": "public-read"})
        )

    def works_at(self, node):
        return node.s3("", "GET", "/sealed")

    def disable(self, node):
        return self._change(node, "PUT", "publicAccessBlock", body=NO_PUBLIC_ACLS)

    def remove(self, node):
        return self._change(node, "PUT", "acl", headers={"x-amz-acl": "private"})


KINDS = {
    one.__name__.lower(): one for one in (Key, User, Group, Person, Member, Guest, Policy, Acl)
}


class Grants(dict):
    """The last one of each kind."""


@step
def pry(life, node, bucket, key):
    only_if(node.answers)
    for who in (PRIVATE[bucket], ""):
        assert not node.s3(who, "GET", f"/{bucket}/{key}"), f"let in: '{who}' reads {bucket}/{key}"


@client_episode()
def prying(lot):
    return [f"pry {lot.node()} {lot.one(*PRIVATE)} {lot.one(*'abc')}"]


@step
def grant(life, kind):
    # Otherwise the order of this and of the next end may be unknown.
    only_if(life.is_calm or kind not in life.state(Grants))
    node = life.main.admin
    access = life.state(Grants)[kind] = KINDS[kind](f"guest-{life.step_count}")
    only_if(access.give(node))
    for other in life.main.serving if life.is_calm else ():
        works = life.wait_until(lambda: access.works_at(other), 40)  # noqa: B023
        assert works, f"shut out: {other} answers the new {kind} with {works}"
        access.giving = life.model.witness()


@step
def use_grants(life):
    """Each access that still stands works at all nodes of the main site, also at newer ones."""
    only_if(life.is_calm and not life.procedures and life.main is life.sites[0])
    for kind, access in only_if(life.state(Grants)).items():
        for node in life.main.nodes if access.giving and not access.giving.is_in_doubt else ():
            works = life.wait_until(partial(access.works_at, node), 40)
            assert works, f"shut out: {node} answers the earlier {kind} with {works}"


@step
def revoke(life, kind, how):
    access, node = only_if(life.state(Grants).get(kind)), only_if(life.main.serving)[-1]
    access.giving = None
    only_if(access.works_at(node) and getattr(access, how)(node))
    access.ending = life.model.witness()
    if life.is_calm:
        _require_ended(life, kind, life.main.serving)


def _require_ended(life, kind, nodes):
    access = life.state(Grants)[kind]
    for node in nodes:
        has_ended = life.wait_until(lambda: not access.works_at(node), 40)  # noqa: B023
        assert has_ended, f"let in: {node} accepts the ended {kind}"


@at_rest
def ended_access_stays_ended(life):
    for kind, access in life.state(Grants).items():
        if access.ending and not access.ending.is_in_doubt:
            _require_ended(life, kind, life.nodes)


@episode(weight=5)
def access_is_given_and_ended(lot):
    kind = lot.one(*KINDS)
    return [f"grant {kind}", "wait 1", f"revoke {kind} {lot.one(*KINDS[kind].ENDINGS)}"]
