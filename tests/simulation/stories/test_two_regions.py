"""Short stories of accounts and admins in two regions keep the invariants."""

import pytest

from tests.simulation.regions.sites import EU, US

APP, LOGS, APP_IN_EU = (US, "app"), (US, "logs"), (EU, "app")
COPIED = [
    ("create", APP, "alice"),
    ("put", APP, "a/1"),
    ("save_rule", APP, "app", "", "keep"),
]
# The deletion in the other region comes after a write to `app` that was never there.
AFTER_DELETED_COPY = [
    ("create", APP, "alice"),
    ("put", APP, "a/1"),
    ("create", LOGS, "alice"),
    ("put", LOGS, "b/1"),
    ("save_rule", LOGS, "app", "", "keep"),
    ("delete_bucket", APP_IN_EU),
]
# A short sequence for each invariant, and those that have broken one.
KNOWN = {
    "a copy does not displace another account's bucket": [("create", APP_IN_EU, "bob"), *COPIED],
    "a rule needs a grant": [("create", APP, "alice"), ("put_replication", APP, "app", "")],
    "a key for one bucket cannot name another": [
        ("grant", US, "alice"),
        ("create", APP, "alice"),
        ("put_replication", APP, "logs", "", "app"),
    ],
    "a rule does not serve the next owner of the name": [
        *COPIED,
        ("delete_bucket", APP),
        ("create", APP, "bob"),
        ("put", APP, "a/1"),
    ],
    "an import does not serve the next owner of the name": [
        ("create", APP, "alice"),
        ("start_import", APP),
        ("delete_bucket", APP),
        ("create", APP, "bob"),
    ],
    "a bucket that was there keeps its policy": [
        ("create", APP_IN_EU, "alice"),
        *COPIED,
        ("set_policy", APP, "Public"),
    ],
    "a policy does not lock the owner out of a copy with another name": [
        ("create", APP, "alice"),
        ("save_rule", APP, "logs", "", "keep"),
        ("set_policy", APP, "Public"),
    ],
    "a locked copy stays when the original is deleted": [
        *COPIED,
        ("lock", APP_IN_EU, 0, "retention"),
        ("delete_version", APP, 0),
    ],
    "history keeps a copy that a rule removes": [
        *COPIED,
        ("keep_history", APP_IN_EU, 7),
        ("save_rule", APP, "app", "b/", "remove"),
    ],
    "objects arrive in another account's bucket only while it is open": [
        ("create", APP_IN_EU, "bob"),
        *COPIED,
        ("open", APP_IN_EU, "alice"),
        ("close", APP_IN_EU, "alice"),
        ("put", APP, "b/1"),
        ("delete_version", APP, 0),
        ("set_policy", APP_IN_EU, "Replicatealice"),
    ],
    "objects arrive in a rule's new destination": [*COPIED, ("save_rule", APP, "logs", "", "keep")],
    "objects arrive in a deleted copy that another bucket's write has brought back": [
        *AFTER_DELETED_COPY,
        ("put", LOGS, "b/1"),
        ("save_rule", APP, "app", "", "keep"),
    ],
    "keys of a team follow roles and policies, and not the name of a bucket": [
        ("create", APP, "alice"),
        ("set_role", APP, "owner"),
        ("make_personal_key", APP),
        ("call_iam", APP, "attach"),
        ("set_role", APP, "reader"),
        ("call_iam", APP, "rename"),
        ("set_role", APP, ""),
        ("set_role", APP, "owner"),
        ("delete_bucket", APP),
        ("create", APP, "bob"),
        ("call_iam", APP, "destroy"),
    ],
    "a restored node leaves the live copies alone": [*COPIED, ("try_backup", APP)],
}


@pytest.mark.parametrize("name", KNOWN)
def test_scripted_two_region_scenarios_preserve_invariants(new_world, name):
    with new_world() as world:
        for step in KNOWN[name]:
            world.take(*step)


def test_recreated_replica_bucket_receives_versioning_setting(new_world):
    with new_world() as world:
        for step in (*AFTER_DELETED_COPY, ("save_rule", APP, "app", "", "keep")):
            world.take(*step)
        assert world.buckets[APP_IN_EU].is_versioned


def test_copy_waits_while_another_account_has_its_bucket_name(new_world):
    with new_world() as world:
        for step in (
            ("create", LOGS, "bob"),
            *COPIED,
            ("delete_bucket", LOGS),
            ("put", APP_IN_EU, "b/1"),
            ("save_rule", APP_IN_EU, "logs", "", "keep"),
        ):
            world.take(*step)
        [rule] = world.sites[EU].api("GET", "rules/")["results"]
        assert "alice must create the bucket logs" in str(rule["refusal"])
        world.take("create", LOGS, "alice")
        assert [key for _, key in world.buckets[LOGS].versions] == ["b/1"]
