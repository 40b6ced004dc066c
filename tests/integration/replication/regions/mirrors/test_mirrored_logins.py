"""People, tokens, accounts and notification targets in mirrored regions."""

import json
from io import StringIO

import pytest
from allauth.core.context import request_context
from allauth.mfa.recovery_codes.internal.auth import RecoveryCodes
from allauth.mfa.totp.internal import auth as totp
from django.contrib.auth import authenticate
from django.contrib.auth.models import User
from django.db import connection
from django.test import Client, RequestFactory
from django.urls import reverse

from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.models import Lane
from replication.regions.sharing import share_comparison
from rs3gw.common.crypto import secretbox
from rs3gw.notifications import status, targets
from rs3gw.people import members, services
from rs3gw.people.one_time_codes import AuthenticateForm
from rs3gw.s3.accounts import access_keys, groups_and_policies, sessions, users
from rs3gw.shared_people.people_registers import publish_changes
from rs3gw.storage.clock_shards import CONTROL_SHARD
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.models import ClockShard
from tests.helpers.command_lines import call_rs3gw
from tests.helpers.mirrors import fail_over
from tests.helpers.team_members import PASSWORD, make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    Region,
    mirror,
    pair,
    repair,
    restore,
    synchronize,
    work,
)

TOTP_SECRET = "JBSWY3DPEHPK3PXP"


@pytest.fixture
def mirrored(regions):
    """Both regions have had a person `admin` and a target `own`; the origin has had vera too."""
    us, eu = regions
    for region in regions:
        with region.entered():
            make("admin", region.region)
            make_target("own", endpoint=f"https://127.0.0.1:9/{region.region}")
    with us.entered():
        vera = make("vera")
        totp.TOTP.activate(vera, TOTP_SECRET)
        RecoveryCodes.activate(vera)
        us.veras_token = services.make_token(vera)[1]
    mirror(us, eu)
    return us, eu


def make(name, password="first", role="admin"):
    user = services.make_person(username=name, role=role, password=password)
    publish_changes()
    return user


def make_target(name, **fields):
    targets.save(name, {"endpoint": "https://127.0.0.1:9/", **fields}, author="")


def person(name):
    return User.objects.filter(username=name).first()


def logs_in(name, password):
    return authenticate(username=name, password=password)


def accepts_code(code):
    with request_context(RequestFactory().post("/")):
        return AuthenticateForm(user=person("vera"), data={"code": code}).is_valid()


def differences(region):
    return {one.kind: one.names for one in share_comparison.compare(region) if one.different}


def skip_unsent_settings():
    position = ClockShard.objects.get(shard=CONTROL_SHARD).position
    Lane.objects.filter(shard=CONTROL_SHARD).update(cursor=position)


def exchange(*regions):
    for region in regions:
        with region.entered():
            publish_changes()
    work(*regions)


def test_mirror_replicates_existing_logins_and_reports_name_clashes(mirrored):
    us, eu = mirrored
    with us.entered():
        _, admin_token = services.make_token(person("admin"))
    exchange(us, eu)
    assert eu.rest("GET", "tokens/", token=admin_token).status_code == 401
    here, there = (one.rest("GET", "tokens/", token=us.veras_token).json() for one in mirrored)
    (token,) = here["results"]
    assert token["id"] == there["results"][0]["id"]
    with eu.entered():
        assert services.has_second_factor(logs_in("vera", "first"))
        compared = share_comparison.compare(US)
        assert {one.kind: one.taken for one in compared if one.taken} == {
            "people": ["admin"],
            "targets": ["own"],
        }
        assert all(one.count_here == one.count_there and not one.different for one in compared)
    assert eu.rest("DELETE", f"tokens/{token['id']}/", token=us.veras_token).status_code == 204
    work(us, eu)
    for region in mirrored:
        assert region.rest("GET", "tokens/", token=us.veras_token).status_code == 401
        with region.entered():
            assert logs_in("admin", region.region)
            assert targets.get("own").endpoint.endswith(region.region)


def test_main_region_cannot_change_standbys_local_logins_or_webhooks(mirrored):
    us, eu = mirrored
    with eu.entered():
        make("olga")
        origin = person("olga").person.origin
    work(us, eu)
    with us.entered():
        assert person("olga") is None
        services.remove_person(person("admin"))
        targets.delete("own", author="")
        vera = registers.kind_of("person").read("vera")
        write_register(registers.kind_of("person"), "olga", {**vera, "origin": origin})
        token = registers.kind_of("api_token").read(person("vera").api_tokens.get().digest)
        write_register(registers.kind_of("api_token"), "a" * 64, {**token, "person": origin})
    exchange(us, eu)
    with eu.entered():
        assert logs_in("admin", EU) and targets.get("own")
        assert not services.has_second_factor(person("olga"))
        assert not person("olga").api_tokens.exists()


def test_mirrored_admin_cannot_remove_standbys_local_logins(mirrored):
    us, eu = mirrored
    assert eu.rest("DELETE", "people/admin/", token=us.veras_token).status_code == 403
    helper = {"username": "helper", "role": "admin", "password": "a long enough one"}
    assert eu.rest("POST", "people/", helper, token=us.veras_token).status_code == 201
    with eu.entered():
        browser = Client()
        browser.force_login(person("helper"))
        page = f"/admin/auth/user/{person('admin').pk}"
        assert browser.post(f"{page}/delete/", {"post": "yes"}).status_code == 403
        assert browser.post(f"{page}/password/", {}).status_code == 403
        services.remove_person(person(f"admin-{EU}"))
        with pytest.raises(services.LastAdminError):
            services.remove_person(person("admin"))


def test_login_deactivation_and_removal_replicate_but_spare_last_admin(mirrored):
    us, eu = mirrored
    with us.entered():
        services.change_person(make("blocked"), is_active=False)
        services.remove_person(make("sam", "one"))
        publish_changes()
        make("sam", "two", "viewer")
        services.remove_person(person("admin"))
        services.remove_person(person(f"admin-{US}"))
    exchange(us, eu)
    with eu.entered():
        assert not person("blocked").is_active and logs_in("sam", "two")
        services.remove_person(person("sam"))
        services.remove_person(person("vera"))
    exchange(us, eu)
    with us.entered():
        assert person("sam") is None and logs_in("vera", "first")


def test_used_totp_and_recovery_codes_are_rejected_in_both_regions(mirrored):
    us, eu = mirrored
    step = list(totp.yield_hotp_counters_from_time())[1]
    code = totp.format_hotp_value(totp.hotp_value(TOTP_SECRET, step))
    with eu.entered():
        first, second, third, *_ = RecoveryCodes.activate(person("vera")).get_unused_codes()
        assert accepts_code(code) and accepts_code(first)
    with us.entered():
        assert accepts_code(second)
    exchange(us, eu)
    exchange(us, eu)
    for region in mirrored:
        with region.entered():
            assert not any(map(accepts_code, (code, first, second)))
    with us.entered():
        assert accepts_code(third)


def test_login_changes_after_failover_reach_origin_and_third_region(mirrored, new_region):
    (us, eu), ap = mirrored, new_region(AP)
    pair(us, ap)
    mirror(us, ap)
    policy = {"Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}
    with eu.entered():
        fail_over(US, main=EU)
        make("olga", role="operator")
        services.change_person(person("vera"), password="later")
        users.update_user(users.create_user(user_id="acme"), quota=Quota(size_bytes=1000))
        groups_and_policies.put_policy("read", json.dumps(policy))
        groups_and_policies.put_group("readers", attached_policies=["read"])
        users.update_user(users.create_user(user_id="app", account_id="acme"), groups=["readers"])
        key, secret = access_keys.create_access_key(owner="app")
        sessions.revoke_sessions(user="app")
        make_target("hook", token="bearer")
    exchange(eu, us, ap)
    for region in (us, ap):
        with region.entered():
            assert logs_in("olga", "first") and logs_in("vera", "later")
            assert users.get_user("acme").quota and users.get_user("app").groups == ["readers"]
            assert groups_and_policies.policy_attachments("read")
            assert access_keys.decrypt_secret(access_keys.find_key(key.access_key_id)) == secret
            assert registers.kind_of("session_end").read("user/app")
            sealed = targets.get("hook").sealed_token
            assert secretbox.unseal(sealed, purpose="notification-target") == b"bearer"
            assert not any(one.value for one in status.readings())
    with us.entered():
        assert not differences(EU) and not differences(AP)
        targets.delete("hook", author="")
    work(us, eu)
    with eu.entered(), pytest.raises(targets.NoSuchTarget):
        targets.get("hook")


def test_resend_repairs_lost_account_changes_in_both_directions(mirrored):
    us, eu = mirrored
    with us.entered():
        users.create_user(user_id="gone")
    work(us, eu)
    with eu.entered():
        users.update_user(users.get_user("alice"), display_name="Changed")
        skip_unsent_settings()
    with us.entered():
        users.delete_user(users.get_user("gone"))
        make("olga")
        skip_unsent_settings()
    work(us, eu)
    with us.entered():
        assert differences(EU) == {"users": ["alice", "gone"], "people": ["olga"]}
        browser, printed = Client(), StringIO()
        browser.force_login(person("admin"))
        assert "3 settings differ" in browser.get(reverse("admin:mirror-compare", args=[EU])).text
        call_rs3gw("mirror", "compare", EU, stdout=printed)
        assert "Different: alice, gone" in printed.getvalue()
    assert us.api("POST", f"mirrors/{EU}/send-again") == {"sent": 3}
    work(us, eu)
    assert eu.api("GET", f"mirrors/{US}/differences")["different"] == 0
    with us.entered():
        assert users.get_user("alice").display_name == "Changed" and not users.find_user("gone")


def test_malformed_mirrored_logins_tokens_and_targets_are_rejected(mirrored):
    with mirrored[0].entered():
        vera, own = (
            registers.kind_of("person").read("vera"),
            registers.kind_of("notification_target").read("own"),
        )
        for admit, value in (
            (registers.shared_scopes()["person"].admit, {**vera, "rank": ["x"] * 5}),
            (registers.shared_scopes()["person"].admit, {**vera, "origin": "?"}),
            (
                registers.shared_scopes()["notification_target"].admit,
                {**own, "endpoint": "ftp://127.0.0.1"},
            ),
            (registers.shared_scopes()["notification_target"].admit, {**own, "is_enabled": "yes"}),
            (registers.shared_scopes()["used_code"].admit, {"step": 2**60}),
            (registers.shared_scopes()["api_token"].admit, None),
        ):
            with pytest.raises(ValueError):
                admit("new", value)


def test_team_is_managed_at_the_standby_after_a_fail_over(mirrored):
    us, eu = mirrored
    with us.entered():
        ada, bob = (services.make_token(make_member(name, blue="owner"))[1] for name in "AB")
    key_id = us.rest("POST", "access-keys/", {}, token=bob).json()["access_key_id"]
    exchange(us, eu)
    assert eu.rest("GET", f"access-keys/{key_id}/", token=bob).status_code == 200
    assert eu.rest("GET", "people/", token=bob).status_code == 403

    with eu.entered():
        fail_over(US, main=EU)
    eu.rest("DELETE", "teams/blue/members/B", token=ada)
    eu.rest("PUT", "teams/blue/members/C", {"role": "reader", "password": PASSWORD}, token=ada)
    exchange(us, eu)

    with us.entered():
        assert access_keys.find_key(key_id) is None
        assert members.accounts_of(logs_in("C", PASSWORD)) == {"blue": "reader"}
        assert differences(EU) == {}


@pytest.mark.parametrize("way", ["restored", "rebuilt"])
def test_lost_region_gets_its_team_back_without_those_who_left(mirrored, network, tmp_path, way):
    us, eu = mirrored
    with us.entered():
        ada, bob = (services.make_token(make_member(name, blue="owner"))[1] for name in "AB")
    keys = [us.rest("POST", "access-keys/", {}, token=one).json() for one in (ada, bob)]
    exchange(us, eu)
    backup = us.back_up()
    us.rest("DELETE", "teams/blue/members/B", token=ada)
    exchange(us, eu)

    if way == "restored":
        us = restore(network, us, backup)
        synchronize(us)
        synchronize(eu)
    else:
        empty = Region(US, tmp_path / "empty", connection.connection).set_up()
        us = network.sites[US] = empty.cloned(tmp_path / "rebuilt")
        us.api("POST", "mirrors/join", {"token": eu.api("POST", "mirrors/invite")["token"]})
    repair(us, eu, rounds=3)

    assert us.rest("GET", "teams/", token=ada).json()["results"][0]["members"] == {"A": "owner"}
    answers = [us.s3(key["access_key_id"], "GET", "/", secret=key["secret_key"]) for key in keys]
    assert [answer.status for answer in answers] == [200, 403]
