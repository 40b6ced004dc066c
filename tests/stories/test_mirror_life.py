"""Lives of two mirrored sites that have once gone wrong."""

import pytest

COPIED = [("put", "main", "builds", "a"), ("wait", 2)]
DELETE_BUCKET = ("prune", "main", "builds")
WRITE = ("put", "main", "builds", "b")
BACK_UP, RESTORE = ("back_up", "main"), ("restore", "main")
KNOWN = {
    "settings follow a fail-over that was forced before the first copy": [
        ("cut",),
        ("wait",),
        ("force_over",),
        ("tag_bucket", "standby", "logs"),
    ],
    "a cut-off site's deletion of a bucket follows a fail-over": [
        *COPIED,
        ("cut",),
        DELETE_BUCKET,
        ("force_over",),
    ],
    "a deleted bucket loses what the deletion saw, and nothing else": [
        *COPIED,
        ("cut",),
        ("force_over",),
        ("put", "standby", "builds", "b"),
        DELETE_BUCKET,
        ("wait",),
    ],
    "a restored main site learns that it had deleted a bucket": [
        *COPIED,
        BACK_UP,
        DELETE_BUCKET,
        WRITE,
        ("wait", 2),
        RESTORE,
    ],
    "a restored main site makes a lost bucket again": [
        ("wait", 2),
        BACK_UP,
        *COPIED,
        RESTORE,
        WRITE,
    ],
    "a rebuilt site learns of a deletion after a long absence": [
        *COPIED,
        ("rebuild", "main", "backwards"),
        ("wait", 3),
        ("cut",),
        DELETE_BUCKET,
        ("pass_days", 3),
    ],
}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", KNOWN)
def test_known_life_keeps_statuses_true_and_ends_with_equal_sites(new_life, name):
    with new_life() as life:
        for step in KNOWN[name]:
            life.take(*step)
        life.recover()


@pytest.mark.timeout(900)
def test_lane_to_a_new_node_rests_if_the_whole_log_was_trimmed(new_life):
    with new_life() as life:
        for step in (("wait", 2), ("cut",), ("wait",), ("pass_days", 3), ("mend",), ("wait", 4)):
            life.take(*step)
        life.take("add_node", "standby")
        assert life.line.requests < 500
