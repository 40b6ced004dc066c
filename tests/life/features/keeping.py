"""Versions, and what keeps or ends them: locks, history, lifecycle rules and quotas."""

import time

from tests.life import s3_users
from tests.life.feature_kit import (
    at_end,
    at_start,
    client_episode,
    early_step,
    episode,
    must,
    only_if,
    option,
    step,
)
from tests.life.features import busy_clients, resting
from tests.life.model import Place
from tests.life.s3_users import ask, balanced, new_body, places_in, put_object

LOCKS, HISTORY, LIFECYCLE, QUOTAS = map(option, ("locks", "history", "lifecycle", "quotas"))
QUOTA_BYTES = 2**30
LOCK = b"""<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
<DefaultRetention><Mode>GOVERNANCE</Mode><Years>30</Years></DefaultRetention>
</Rule></ObjectLockConfiguration>"""
LONGER_RETENTION = b"""<Retention><Mode>GOVERNANCE</Mode>
<RetainUntilDate>2110-01-01T00:00:00Z</RetainUntilDate></Retention>"""
HOLD = b"<LegalHold><Status>%s</Status></LegalHold>"
EXPIRY = b"""<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status>
<Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>1</Days></Expiration>
</Rule></LifecycleConfiguration>"""


@at_start
def turn_on(life):
    has, node = life.installation.has, life.main.admin
    if has(LOCKS):
        must(ask(life, node, "PUT", Place("versions", ""), {"object-lock": ""}, body=LOCK))
    if has(HISTORY):
        must(node.rest("PUT", "buckets/versions/history/", days=3650))
    if has(LIFECYCLE):
        must(ask(life, node, "PUT", Place("plain", ""), {"lifecycle": ""}, body=EXPIRY))
        life.model.expiring = ("tmp/",)
    if has(QUOTAS):
        must(node.rest("PATCH", "s3-users/bob/", quota_bytes=QUOTA_BYTES))


@at_end
def end_history(life):
    if life.installation.has(HISTORY):
        must(life.main.admin.rest("PUT", "buckets/versions/history/", days=0))
        if life.sites[1:]:
            resting.recover(life)


@step
def delete_version(life, via, number):
    node = balanced(life, via)
    rows = only_if(sorted(s3_users.listing(life, node, "versions") or (), key=str))
    row = rows[number % len(rows)]
    only_if(row.size is None or life.model.has_had_body(row.place))
    if s3_users.delete_object(life, node, row.place, headers={}) and row.size:
        assert not life.installation.has(LOCKS), f"unlocked: {node} has deleted {row.place}"
        has_history = life.installation.has(HISTORY) and not life.model.has_doubts
        assert not has_history, f"unlocked: {node} has deleted {row.place} from the history"


@client_episode(weight=2)
def deleting_versions(lot):
    return [f"delete_version {lot.number(5)} {lot.number()}"]


@early_step
def hold_version(life, via):
    """No node deletes a version under a legal hold, not even with the right to bypass locks."""
    only_if(life.is_calm and life.installation.has(LOCKS))
    node, place = balanced(life, via), Place("versions", "d")
    reply = must(put_object(life, node, place, new_body(life, "versions", "small")))
    place = place._replace(version=reply.headers["x-amz-version-id"])
    must(ask(life, node, "PUT", place, {"retention": ""}, body=LONGER_RETENTION))
    must(ask(life, node, "PUT", place, {"legal-hold": ""}, body=HOLD % b"ON"))
    other = balanced(life, via + 1)
    assert not s3_users.delete_object(life, other, place), f"unlocked: {other} has deleted {place}"
    must(ask(life, other, "PUT", place, {"legal-hold": ""}, body=HOLD % b"OFF"))
    resting.recover(life)


@episode(lambda one: one.has(LOCKS))
def a_version_is_held(lot):
    return [f"hold_version {lot.number(5)}"]


@early_step
def await_expiry(life):
    only_if(life.is_calm and life.installation.has(LIFECYCLE))

    def unexpired():
        left = [one for one in places_in(life, life.main.admin, "plain") if "tmp/" in one.key]
        return f"unexpired: {left}" if left else ""

    resting.pass_hours(life, 72)
    resting.insist(life, unexpired)


@episode(lambda one: one.has(LIFECYCLE), weight=3)
def objects_expire(lot):
    return [f"put {lot.number(5)} plain tmp/a {lot.one('large', 'same')}", "await_expiry"]


@early_step
def exceed_quota(life):
    only_if(life.is_calm and not life.procedures)
    node = life.main.admin
    busy_clients.stop_all(life)
    must(node.rest("PATCH", "buckets/sealed/", quota_bytes=1000))
    reply = put_object(life, node, Place("sealed", "over"), new_body(life, "sealed", "large"))
    assert reply.is_refusal, f"quota: {node} answers {reply}"
    must(node.rest("PATCH", "buckets/sealed/", quota_bytes=QUOTA_BYTES))


@episode(lambda one: one.has(QUOTAS))
def a_quota_is_reached(_):
    return ["exceed_quota"]


@early_step
def restore_bucket(life):
    """Bring `versions` back as it was just before a client spoiled it."""
    only_if(life.is_calm and not life.procedures)
    busy_clients.stop_all(life)
    node, place = life.main.admin, Place("versions", "c")
    before = only_if(s3_users.read_object(life, node, place))
    time.sleep(2)
    moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time()))
    time.sleep(2)
    must(put_object(life, node, place, new_body(life, "versions", "tiny")))
    life.model.begin(place, before)
    must(node.post("buckets/versions/restore/", as_of=moment, prefix="c"))
    is_back = life.wait_until(lambda: s3_users.read_object(life, node, place) == before)
    assert is_back, f"unrestorable: {place} as of {moment}"


@episode()
def a_bucket_is_restored(_):
    return ["restore_bucket"]
