"""Whatever teams, people and admins do at two sites, the rule of `team_rule` holds."""

import contextlib
import random

import pytest
from allauth.socialaccount.providers.openid_connect.views import OpenIDConnectOAuth2Adapter

from rs3gw.django_settings import oidc_provider_settings
from tests.property.regions.mirror_life.team_life import APP, SAM, WITH_PASSWORD, TeamLife
from tests.property.regions.sequences import failure_of, seeds_or, shortened

pytestmark = pytest.mark.long
SEEDS = (0,)
ROUNDS = 4 if seeds_or(()) else 2
ISSUER = "http://127.0.0.1:9"
CUT, FAIL_OVER, MEET = ("cut",), ("fail_over",), ("meet",)
KNOWN = {
    "a token ends with the first password": [
        ("make_token", "main", "bob"),
        ("change_password", "main", "bob"),
        ("set_role", "main", "bob", "red", "reader"),
    ],
    "a change of role undoes no block and no removal": [
        ("make_key", "main", "bob", "blue"),
        CUT,
        FAIL_OVER,
        ("block", "main", "bob", True),
        ("set_role", "main", "eve", "blue", ""),
        ("set_role", "standby", "bob", "blue", "reader"),
        ("set_role", "standby", "eve", "blue", "reader"),
    ],
    "a removal lifts no block of single sign-on": [
        ("log_in", "main", SAM),
        ("block", "main", SAM, True),
        ("set_role", "main", SAM, "blue", ""),
        ("make_key", "standby", SAM, "blue"),
    ],
    "a standby keeps no delete for the fail-over": [("delete_folder", "standby", "bob"), FAIL_OVER],
    "what an admin closes at one site stays closed": [
        ("make_app_key", "main"),
        CUT,
        FAIL_OVER,
        ("block_public", "standby", "blue", True),
        ("disable_team", "standby", "red", True),
        ("change_key", "standby", APP, "disable"),
        ("lift_public_block", "main", "blue"),
        ("rename_team", "main", "red"),
        ("revive_app_keys", "main"),
        ("disable_member", "standby", "eve", "blue"),
        ("set_role", "main", "eve", "blue", ""),
        ("set_role", "main", "eve", "blue", "owner"),
    ],
}


@pytest.fixture
def provider(settings, monkeypatch):
    """Single sign-on whose provider says of everybody that they are Sam."""

    def complete_login(adapter, request, *_, **__):
        claims = {"sub": "1", "preferred_username": SAM, "groups": ["staff"]}
        return adapter.get_provider().sociallogin_from_response(request, {"userinfo": claims})

    for name, value in {
        "openid_config": {"authorization_endpoint": ISSUER, "token_endpoint": ISSUER},
        "get_access_token_data": lambda *_, **__: {"access_token": "any"},
        "complete_login": complete_login,
    }.items():
        monkeypatch.setattr(OpenIDConnectOAuth2Adapter, name, value)
    settings.RS3GW_OIDC_ISSUER, settings.OIDC_TEAMS = ISSUER, [("staff", "blue", "writer")]
    settings.RS3GW_OWNERS_ADD_PEOPLE = "yes"
    settings.SOCIALACCOUNT_PROVIDERS = oidc_provider_settings(
        issuer=ISSUER, client_id="rs3gw", secret="a secret of the tests", name="Example"
    )


@pytest.fixture
def new_teams(new_life, provider, settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    # The rule tries former passwords.
    settings.ACCOUNT_RATE_LIMITS = False

    @contextlib.contextmanager
    def make():
        with new_life() as life:
            yield TeamLife(life)

    return make


def random_step(rng, name):
    team, is_closed = rng.choice(("blue", "blue", "red")), rng.random() < 0.5
    steps = [("change_key", name, rng.choice(("disable", "delete", "extend")))]
    if name == APP:
        steps += [
            *[("make_app_key",), ("attach", "Attach"), ("attach", "Detach"), ("tag_app",)],
            *[("revive_app_keys",), ("lift_public_block", team), ("rename_team", team)],
            *[("block_public", team, is_closed), ("disable_team", "red", is_closed)],
        ]
    else:
        steps += [("make_token", name), ("delete_folder", name), ("block", name, False)]
        steps += [("disable_member", name, team)]
        role = rng.choice(("", "", "reader", "writer", "owner"))
        steps += 2 * [("make_key", name, team), ("block", name, is_closed)]
        steps += 3 * [("set_role", name, team, role)]
    if name in WITH_PASSWORD:
        steps += [("change_password", name), ("reset_password", name), ("make_token", name)]
    step, *arguments = rng.choice(steps)
    return step, rng.choice(("main", "standby")), *arguments


def random_steps(rng):
    """Each round is about one holder, so that the steps of the two sites collide."""
    for name in rng.choices((*WITH_PASSWORD, SAM, APP), k=ROUNDS):
        yield from (random_step(rng, name) for _ in range(3))
        yield from rng.choice(([CUT], [CUT, FAIL_OVER], [CUT, FAIL_OVER], [FAIL_OVER]))
        yield from (random_step(rng, name) for _ in range(8))
        yield from rng.choice(([MEET], [MEET], [MEET], [("pass_days",), MEET]))


@pytest.mark.parametrize("name", KNOWN)
def test_known_stories_let_nobody_in(new_teams, name):
    assert failure_of(new_teams, [*KNOWN[name], MEET]) == ""


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_random_steps_let_nobody_in(new_teams, seed):
    steps = list(random_steps(random.Random(seed)))
    if message := failure_of(new_teams, steps):
        if len(seeds_or(())) == 1:
            steps, message = shortened(new_teams, steps, message)
        pytest.fail("\n".join([message, *map(str, steps)]), pytrace=False)
