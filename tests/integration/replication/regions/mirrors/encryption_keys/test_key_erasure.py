"""Erasing a key is refused by whatever would refuse to delete its objects."""

import json

import pytest

from replication.log.writes.register_writes import write_register
from replication.models.register import Register
from replication.regions.sharing import share_comparison
from replication.repair.anti_entropy import key_comparison
from rs3gw.backup_status import kept_backups
from rs3gw.common import absences, cache, clock
from rs3gw.kms import key_erasure, secret_repair
from rs3gw.kms.key_registers import CONSENTS, SECRETS
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3.accounts import users
from rs3gw.storage import selectors
from tests.helpers.large_data import add_objects
from tests.helpers.team_members import PASSWORD, logged_in, make_member
from tests.integration.replication.regions.mirrors.encryption_keys.key_requests import (
    PAY,
    create,
    days_later,
    erase_after,
    put,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    findings,
    leap_ahead,
    mirror,
    restore,
    work,
)

DELETION, SURE = f"{PAY}deletion/", {"wait_days": 7, "loses_objects": True}
PAGE = "/admin/encryption-keys/key/?account=alice&name=pay"
EXPIRY = """<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
<Expiration><Days>10</Days></Expiration></Rule></LifecycleConfiguration>"""
PENDING, KEPT, ERASED = ["pending_deletion"], ["disabled"], []


@pytest.fixture(autouse=True)
def key(us):
    made = create(us)
    put(us)
    return made


@pytest.fixture
def ada(us):
    with us.entered():
        return make_member("ada", alice="owner")


def order(region, person):
    with region.entered():
        return logged_in(person).post(f"/api/{DELETION}", SURE, "application/json")


def wait_on_day(region, day):
    assert erase_after(region, day) == PENDING
    with days_later(day):
        reason = region.api("GET", PAY)["waits_for"]
        assert reason in findings(region).replace("\\'", "'")
    return reason


def approve(region):
    [held] = region.api("GET", "held-changes/")["results"]
    region.api("POST", f"held-changes/{held['id']}/approve/")


def set_policy(region, bucket, account, **statement):
    document = {"Statement": [{"Resource": f"arn:aws:s3:::{bucket}/*", **statement}]}
    assert region.put(bucket, json.dumps(document), {"policy": ""}, account) == 204


def make_admin(region):
    with region.entered():
        return people.make_person(username="root2", role=Role.ADMIN, password=PASSWORD)


def test_order_of_an_owner_is_a_condition_until_the_key_is_erased(us, ada):
    assert order(us, ada).status_code == 200
    assert "waits until" in wait_on_day(us, 6)
    assert erase_after(us, 8) == ERASED and "pending deletion" not in findings(us)


def test_history_refuses_the_order_of_owners_and_admins(us, ada):
    us.api("PUT", "buckets/files/history/", {"days": 20}), us.put("files/a", "plain")
    for answer in (order(us, ada), us.rest("POST", DELETION, SURE)):
        assert "history of files" in answer.json()["message"]
    usage = us.api("GET", f"{PAY}usage/")
    assert usage["older_versions"] == 1 and "history" in usage["obstacle"]
    assert us.api("POST", f"{PAY}disable/")["state"] == "disabled"


def test_history_that_begins_during_the_wait_delays_the_erasure(us):
    us.api("POST", DELETION, SURE)
    us.api("PUT", "buckets/files/history/", {"days": 50}), us.put("files/a", "plain")
    assert "history of files" in wait_on_day(us, 30)
    assert erase_after(us, 51) == ERASED


def test_delayed_erasure_is_checked_less_often_beside_more_objects(us, monkeypatch):
    monkeypatch.setattr(key_erasure, "VERSIONS_PER_HOUR", 1)
    with us.entered():
        add_objects(selectors.get_bucket("files"), map(str, range(98)))
    us.api("POST", DELETION, SURE)
    us.api("PUT", "buckets/files/history/", {"days": 9}), us.put("files/a", "plain")
    assert "checked every 100 hours" in wait_on_day(us, 8)
    assert "history of files" in wait_on_day(us, 11)
    assert erase_after(us, 13) == ERASED


def test_policy_against_deletes_binds_an_owner(us, ada):
    order(us, ada)
    set_policy(us, "files", "alice", Effect="Deny", Principal="*", Action="s3:DeleteObject*")
    assert "policy" in wait_on_day(us, 8)
    us.api("DELETE", DELETION)
    assert order(us, ada).status_code == 409


def test_delivered_object_is_not_erased_and_its_team_sees_whose_key_it_has(us, ada, key):
    us.put("inbox", account="bob")
    alice = {"AWS": "arn:aws:iam::alice:root"}
    set_policy(us, "inbox", "bob", Effect="Allow", Principal=alice, Action="s3:PutObject")
    put(us, "inbox/a", headers={"x-amz-acl": "bucket-owner-full-control"})
    assert "another team's bucket" in order(us, ada).json()["message"]
    us.api("POST", f"{PAY}disable/")
    with us.entered():
        ben = logged_in(make_member("ben", bob="owner"))
        for path in ("/admin/buckets/object/?bucket=inbox&", "/api/buckets/inbox/object/?"):
            text = ben.get(f"{path}key=a").text
            assert "team alice" in text and "key is disabled" in text and key["id"] not in text


def test_owner_cannot_delete_what_an_admin_has_closed(us, ada):
    us.api("POST", f"{PAY}disable/")
    assert order(us, ada).status_code == 403
    us.api("POST", f"{PAY}enable/")
    with us.entered():
        users.update_user(users.get_user("alice"), is_enabled=False)
    assert order(us, ada).status_code == 403


@pytest.mark.parametrize("end", ["removed", "demoted", "left", "blocked", "team", "key"])
def test_order_ends_with_the_rights_of_its_owner_and_stays_ended(us, ada, end):
    order(us, ada)
    with us.entered():
        if end == "removed":
            us.api("DELETE", "people/ada/")
        elif end == "key":
            us.api("POST", f"{PAY}disable/")
        elif end in ("demoted", "left"):
            people.set_accounts(ada, {"alice" if end == "demoted" else "bob": TeamRole.WRITER})
            people.set_accounts(ada, {"alice": TeamRole.OWNER})
        for is_on in (False, True):
            if end == "blocked":
                us.api("PATCH", "people/ada/", {"is_active": is_on})
            elif end == "team":
                users.update_user(users.get_user("alice"), is_enabled=is_on)
    assert erase_after(us, 8) == KEPT
    us.api("POST", f"{PAY}enable/")
    assert us.get("files/a") == "text"


@pytest.mark.parametrize("change", [{"role": "viewer"}, {"is_active": False}, None])
def test_order_ends_with_the_rights_of_its_admin_and_stays_ended(us, change):
    order(us, make_admin(us))
    us.api("PATCH" if change else "DELETE", "people/root2/", change)
    us.rest("PATCH", "people/root2/", {"role": "admin", "is_active": True})
    assert erase_after(us, 8) == KEPT


@pytest.mark.parametrize("is_removed", [False, True])
def test_order_of_the_former_release_counts_while_its_author_is_in(us, ada, key, is_removed):
    order(us, ada)
    with us.entered():
        stored = CONSENTS.read(key["id"])
        former = {name: stored[name] for name in ("deletion", "state", "decided_by")}
        write_register(CONSENTS, key["id"], former)
    if is_removed:
        us.api("DELETE", "people/ada/")
    assert erase_after(us, 8) == (PENDING if is_removed else ERASED)


def test_kept_backup_needs_consent_from_every_interface(us, ada, key, monkeypatch):
    us.delete("files/a"), us.api("POST", DELETION, {"wait_days": 7})
    backup = kept_backups.KeptBackup(
        name="monday", schedule="", destination="/", made_at=clock.utcnow(), key_arns=[key["arn"]]
    )
    monkeypatch.setattr(kept_backups, "of_region", lambda: [backup])
    assert "monday" in wait_on_day(us, 8)
    us.api("DELETE", DELETION), us.api("POST", f"{PAY}enable/")
    assert "monday" in us.rest("POST", DELETION).json()["message"]
    pruning = {"configuration": {"encryption_keys": {}}, "prune": True}
    assert "monday" in us.rest("POST", "config/apply", pruning).text
    with us.entered():
        form = {"action": "delete", "days": 7}
        assert "monday" in logged_in(ada).post(PAGE, form, follow=True).text
        assert us.api("GET", PAY)["state"] == "enabled"
        logged_in(ada).post(PAGE, form | {"loses_objects": "on"})
    assert erase_after(us, 8) == ERASED


def test_clock_that_is_years_ahead_erases_nothing(us):
    us.api("POST", DELETION, SURE)
    for _ in range(2):
        assert "clock" in wait_on_day(us, 730)
    assert erase_after(us, 8) == ERASED


def test_admin_approves_an_order_after_a_long_absence(us):
    us.api("POST", DELETION, SURE)
    with days_later(100):
        approve(us)
    assert erase_after(us, 100) == ERASED


def test_clock_that_jumps_ahead_does_not_shorten_the_wait(us, monkeypatch):
    with us.entered():
        us.api("POST", DELETION, SURE)
        now = clock.now
        monkeypatch.setattr(clock, "now", lambda: now() + 8 * 86_400)
        assert "jumped" in wait_on_day(us, 8)


@pytest.mark.parametrize("notice", [absences.detect, leap_ahead], ids=["start", "running"])
def test_clock_that_is_ahead_erases_and_expires_nothing(us, monkeypatch, notice):
    assert us.put("logs") == us.put("logs/a", "a") == 200
    assert us.put("logs", EXPIRY, {"lifecycle": ""}) == 200
    us.api("POST", DELETION, SURE)
    us.expire_objects()
    now_ms = clock.now_ms
    for days, expected in ((21, ("a", PENDING)), (23, (404, PENDING)), (29, (404, ERASED))):
        with days_later(days), monkeypatch.context() as patch, us.entered():
            patch.setattr(clock, "now_ms", lambda days=days: now_ms() + days * 86_400_000)
            if days == 21:
                notice()
                assert "been off for days" in findings(us)
            us.expire_objects()
            assert (us.get("logs/a"), erase_after(us, 0)) == expected


def test_restored_order_needs_a_new_approval(us, network):
    us.api("POST", DELETION, SURE)
    restored = restore(network, us, us.back_up())
    assert "from a backup" in wait_on_day(restored, 8)
    approve(restored)
    assert erase_after(restored, 8) == ERASED


def test_site_that_is_cut_off_waits_and_hears_of_the_cancellation(us, eu, network):
    mirror(us, eu), us.api("POST", DELETION, SURE), work(us, eu), approve(eu)
    network.is_cut = True
    eu.api("DELETE", DELETION), eu.api("POST", f"{PAY}enable/")
    assert f"{EU}, which does not answer" in wait_on_day(us, 8)
    network.is_cut = False
    us.skip_waits()
    assert "cancelled there" in wait_on_day(us, 8)
    work(us, eu)
    assert us.get("files/a") == "text"


def test_kept_deletes_of_the_standby_delay_the_erasure_at_both_sites(us, eu):
    mirror(us, eu), work(us, eu), us.delete("files/a"), us.api("POST", DELETION, SURE)
    work(us, eu), approve(eu)
    for site in (us, eu):
        assert "Held deletes" in wait_on_day(site, 8)
    [wave] = eu.api("GET", "held-deletes/")["results"]
    eu.api("POST", f"held-deletes/{wave['name']}/release/"), work(us, eu), work(us, eu)
    assert erase_after(us, 8) == erase_after(eu, 8) == ERASED


def test_deletes_that_the_guard_holds_delay_the_erasure(us, eu, settings):
    settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS, settings.RS3GW_DELETE_GUARD_COUNT = 0, 1
    put(us, "files/b"), mirror(us, eu), work(us, eu)
    us.delete("files/a"), us.delete("files/b"), us.api("POST", DELETION, SURE)
    work(us, eu), approve(eu)
    assert "Held deletes" in wait_on_day(us, 8)


def test_approval_ends_with_its_admin(us, eu):
    admin = make_admin(eu)
    mirror(us, eu), us.api("POST", DELETION, SURE), work(us, eu)
    [held] = eu.api("GET", "held-changes/")["results"]
    with eu.entered():
        assert logged_in(admin).post(f"/api/held-changes/{held['id']}/approve/").status_code == 200
    eu.api("DELETE", "people/root2/")
    assert erase_after(us, 8) == erase_after(eu, 8) == PENDING


@pytest.mark.parametrize("way", ["by itself", "by a comparison"])
def test_site_that_has_erased_a_kept_key_gets_it_back(us, eu, way):
    mirror(us, eu), work(us, eu)
    with us.entered():
        write_register(SECRETS, *SECRETS.read_all(), {})
        assert share_comparison.differing_settings(EU)
    work(us, eu)
    if way == "by itself":
        us.expire_objects()
    else:
        us.api("POST", "jobs/", {"kind": "verify", "region": EU, "is_dry_run": False})
    work(us, eu), work(us, eu)
    assert us.get("files/a") == eu.get("files/a") == "text"
    with us.entered():
        assert not share_comparison.differing_settings(EU)


@pytest.mark.parametrize("is_intact_here", [False, True])
def test_of_two_members_only_the_one_with_the_intact_secret_sends_it(
    us, monkeypatch, is_intact_here
):
    monkeypatch.setattr(key_comparison, "call", lambda _, __, request: list(request["digests"]))
    with us.entered():
        if not is_intact_here:
            row = Register.objects.get(scope=SECRETS.scope)
            row.value["keyring_secret"]["key"] = row.value["keyring_secret"]["key"].swapcase()
            row.save(), cache.invalidate()
        before = secret_repair.secret_digests()
        assert not key_comparison.are_secrets_equal(None, repairs=False)
        assert key_comparison.are_secrets_equal(None, repairs=True) == is_intact_here
        assert (secret_repair.secret_digests() != before) == is_intact_here
