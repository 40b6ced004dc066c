"""Detecting differences in the settings that a region's nodes share."""

from cluster.core.region_wide_settings import describe, differences, from_label, to_label

QUORUM = {"MODE": "quorum", "FACTOR": "3"}


def test_settings_label_round_trips_and_may_be_empty():
    assert from_label(to_label(QUORUM)) == QUORUM
    assert from_label("") == {}
    assert from_label("MODE=quorum nonsense") == {"MODE": "quorum"}


def test_only_differing_settings_are_reported_with_their_nodes():
    found = differences(
        {"a": QUORUM, "b": QUORUM, "c": {**QUORUM, "MODE": "async"}, "of an older version": {}}
    )

    assert found == {"MODE": {"quorum": ["a", "b"], "async": ["c"]}}
    assert describe(found) == "MODE is quorum on a and b, async on c."
    assert describe(differences({"a": QUORUM, "b": QUORUM})) == ""
