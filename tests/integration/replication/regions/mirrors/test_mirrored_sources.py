"""What a site makes or changes before it hears that somebody is out."""

import pytest
from django.contrib.auth.models import User
from django.test import Client

from replication.regions.sharing import share_comparison
from rs3gw.people import members, passwords, services, sso_roles
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import users
from rs3gw.shared_people.people_registers import publish_changes
from tests.helpers.team_members import make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, mirror, work

# A standby gives a member no new key.
both_take_writes = pytest.mark.parametrize("sites", ["both"], indirect=True)


@pytest.fixture
def sites(regions, request):
    mirror(*regions, writes=getattr(request, "param", "main"))
    return regions


def exchange(sites):
    for site in sites:
        with site.entered():
            publish_changes()
    work(*sites)


def person(name):
    return User.objects.get(username=name)


@both_take_writes
def test_tokens_and_keys_made_at_the_other_site_meanwhile_end_too(sites):
    us, eu = sites
    ends = {
        "reset": lambda user: passwords.reset(user, "by an admin"),
        "revoked": lambda user: services.revoke_token(user.api_tokens.get()),
        "blocked": lambda user: services.change_person(user, is_active=False),
        "removed": services.remove_person,
        "stays": lambda user: None,
    }
    with eu.entered():
        users.create_user(user_id="red")
    with us.entered():
        tokens = {name: services.make_token(make_member(name, blue="reader"))[1] for name in ends}
    exchange(sites)
    with us.entered():
        for name, end in ends.items():
            end(person(name))
    with eu.entered():
        for name in ends:
            services.set_accounts(person(name), {"blue": "reader", "red": "reader"})
        passwords.change_own(person("reset"), "by whoever knew the first one")
        tokens["reset"] = services.make_token(person("reset"))[1]
    made = {
        name: (
            eu.rest("POST", "tokens/", {}, token=token).json()["token"],
            eu.rest("POST", "access-keys/", {"owner": "red"}, token=token).json(),
        )
        for name, token in tokens.items()
    }

    exchange(sites)
    exchange(sites)

    for site in sites:
        for name, (token, key) in made.items():
            by_token = site.rest("GET", "tokens/", token=token).status_code
            by_key = site.s3(key["access_key_id"], "GET", "/", secret=key["secret_key"]).status
            assert (by_token, by_key) == ((200, 200) if name == "stays" else (401, 403)), name
    with us.entered():
        assert person("reset").check_password("by an admin")
        assert not any(one.different for one in share_comparison.compare(EU))


@both_take_writes
def test_key_made_meanwhile_does_not_return_with_its_member(sites):
    us, eu = sites
    with us.entered():
        token = services.make_token(make_member("bob", blue="reader"))[1]
    exchange(sites)
    with us.entered():
        services.set_accounts(person("bob"), {})
        services.set_accounts(person("bob"), {"blue": "reader"})
    keys = [site.rest("POST", "access-keys/", {}, token=token).json() for site in sites]
    exchange(sites)

    for site in (us, eu):
        tried = [
            site.s3(one["access_key_id"], "GET", "/", secret=one["secret_key"]) for one in keys
        ]
        assert [answer.status for answer in tried] == [200, 403]


def sign_on(name, *groups):
    user = User.objects.filter(username=name).first() or User.objects.create_user(name)
    sso_roles.confirm(name, {"groups": list(groups)})
    sso_roles.apply(user, name, {"groups": list(groups)})
    return user


def test_block_of_single_sign_on_reaches_the_standby_but_spares_its_own_staff(sites, settings):
    us, eu = sites
    settings.RS3GW_OIDC_ISSUER = "http://127.0.0.1:9"
    settings.RS3GW_OIDC_ROLES = {"ops": Role.OPERATOR}
    settings.OIDC_TEAMS = [("devs", "alice", "writer")]
    with eu.entered():
        tokens = [
            services.make_token(sign_on(*one))[1] for one in (("own", "ops"), ("dev", "devs"))
        ]
    exchange(sites)
    with us.entered():
        for one in (("own", "ops"), ("dev", "devs"), ("new", "ops")):
            services.change_person(sign_on(*one), is_active=False)
    exchange(sites)

    assert [eu.rest("GET", "tokens/", token=one).status_code for one in tokens] == [200, 401]
    with eu.entered(), pytest.raises(members.NotForMember, match="blocked"):
        sign_on("new", "ops")


def test_renaming_at_the_other_site_undoes_no_block_reset_or_removal(sites):
    us, eu = sites
    names = ("blocked", "reset", "removed", "stays")
    with us.entered():
        for name in names:
            services.make_person(username=name, role=Role.VIEWER, password="first")
    exchange(sites)
    with us.entered():
        services.change_person(person("blocked"), is_active=False)
        services.change_person(person("reset"), password="second")
        services.remove_person(person("removed"))
    with eu.entered():
        for name in names:
            User.objects.filter(username=name).update(username=f"new-{name}")
    exchange(sites)
    exchange(sites)

    for site in sites:
        with site.entered():
            forms = [{"username": f"new-{name}", "password": "first"} for name in names]
            answers = [Client().post("/admin/login/", form).status_code for form in forms]
            assert answers == [200, 200, 200, 302]
