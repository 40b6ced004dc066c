"""Logins of many nodes against Vault's count of wrong ones."""

import random

import pytest

from rs3gw.kms.core.login_budget import Attempt, why_not


@pytest.mark.parametrize("secret_ids", [1, 2, 5, 30])
def test_nodes_that_keep_trying_for_a_day_never_lock_the_role(secret_ids):
    rng, by_node, count, last_at = random.Random(1), {node: [] for node in range(30)}, 0, 0
    for now in range(0, 86_400, 60):
        node = rng.randrange(30)
        if not why_not("role", login := str(node % secret_ids), by_node, now):
            by_node[node].append(Attempt("role", login, now, is_accepted=False))
            count, last_at = count + 1 if now - last_at <= 900 else 1, now
            assert count < 5
    assert last_at > 80_000


def test_last_try_is_kept_for_a_new_secret_id_whose_success_frees_the_others():
    by_node = {node: [Attempt("role", node, 1, is_accepted=False)] for node in "abc"}
    by_node["d"] = [Attempt("role", "d", 0, is_accepted=True)]
    assert why_not("role", "d", by_node, 2)
    assert why_not("role", "new", by_node, 2) == why_not("other", "d", by_node, 2) == ""
    by_node["a"].append(Attempt("role", "new", 2, is_accepted=True))
    assert why_not("role", "b", by_node, 3) and not why_not("role", "d", by_node, 3)
