"""Nobody reads without the right: not the other account, a stranger, or an ended key or member."""

import json
from dataclasses import dataclass

from tests.life.feature_kit import at_rest, client_episode, episode, only_if, step
from tests.life.model import Place, Write
from tests.life.s3_users import ask
from tests.life.world.http_calls import secret_of

PRIVATE = {"plain": "bob", "versions": "bob", "sealed": "alice"}
PASSWORD = "seven long words that nobody would guess"


@dataclass
class Grant:
    """`ending` is in doubt if an accident may have undone the end of this access."""

    kind: str
    name: str
    ending: Write | None = None


class Grants(dict):
    pass


@step
def pry(life, node, bucket, key):
    only_if(node.answers)
    for who in (PRIVATE[bucket], ""):
        assert not node.s3(who, "GET", f"/{bucket}/{key}"), f"let in: '{who}' reads {bucket}/{key}"


@client_episode()
def prying(lot):
    return [f"pry {lot.node()} {lot.one(*PRIVATE)} {lot.one(*'abc')}"]


def _policy():
    listing = {"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket"}
    statement = listing | {"Resource": "arn:aws:s3:::plain"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()


@step
def grant(life, kind):
    node, name = life.main.admin, f"guest-{life.step_count}"
    life.state(Grants)[kind] = Grant(kind, name)
    match kind:
        case "key":
            node.post("access-keys/", owner="alice", access_key_id=name, secret_key=secret_of(name))
        case "member":
            node.rest("PUT", f"teams/alice/members/{name}/", role="reader", password=PASSWORD)
        case "policy":
            ask(life, node, "PUT", Place("plain", ""), {"policy": ""}, body=_policy())


@step
def revoke(life, kind, how):
    given, node = only_if(life.state(Grants).get(kind)), only_if(life.main.serving)[-1]
    only_if(_is_let_in(node, given))
    match kind, how:
        case "key", "disable":
            only_if(node.rest("PATCH", f"access-keys/{given.name}/", is_enabled=False))
        case "key", _:
            only_if(node.rest("DELETE", f"access-keys/{given.name}/"))
        case "member", "disable":
            only_if(node.rest("PATCH", f"people/{given.name}/", is_active=False))
        case "member", _:
            only_if(node.rest("DELETE", f"teams/alice/members/{given.name}/"))
        case "policy", _:
            only_if(ask(life, node, "DELETE", Place("plain", ""), {"policy": ""}))
    given.ending = life.model.witness()


def _is_let_in(node, given):
    if given.kind == "member":
        return node.rest("GET", "buckets/plain/objects/", login=f"{given.name}:{PASSWORD}")
    return node.s3(given.name if given.kind == "key" else "", "GET", "/plain")


@at_rest
def ended_access_stays_ended(life):
    for given in life.state(Grants).values():
        for node in life.nodes if given.ending and not given.ending.is_in_doubt else ():
            has_ended = life.wait_until(lambda: not _is_let_in(node, given), 40)  # noqa: B023
            assert has_ended, f"let in: {node} accepts the ended {given.kind}"


@episode(weight=3)
def access_is_given_and_ended(lot):
    kind = lot.one("key", "member", "policy")
    return [f"grant {kind}", "wait 2", f"revoke {kind} {lot.one('disable', 'remove')}"]
