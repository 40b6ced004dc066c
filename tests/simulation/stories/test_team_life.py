"""Stories of teams at two sites, in which access must end and stay ended."""

import pytest

from tests.simulation.regions.mirror_life.team_life import APP, CUT, FAIL_OVER, MEET, SAM
from tests.simulation.regions.sequences import failure_of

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


@pytest.mark.parametrize("name", KNOWN)
def test_known_stories_let_nobody_in(new_teams, name):
    assert failure_of(new_teams, [*KNOWN[name], MEET]) == ""
