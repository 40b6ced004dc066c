"""When the contact with a paired region counts as lost, and as regained."""

import pytest

from replication.regions.sync_status.core.region_contact import (
    Contact,
    ContactState,
    ContactTracker,
)

LETTERS = {
    "?": ContactState.UNKNOWN,
    "a": ContactState.ANSWERING,
    "s": ContactState.SILENT,
    "o": ContactState.ONE_WAY,
    "w": ContactState.NO_WORKER,
    "r": ContactState.RECOVERING,
}


def contacts_after(rounds, *, stored="?", interval_seconds=5):
    tracker = ContactTracker.after_start(Contact(state=LETTERS[stored], since_ms=7), 0.0)
    for number, letter in enumerate(rounds):
        now = number * interval_seconds
        probed = Contact(state=LETTERS[letter])
        tracker = tracker.after_round(probed, now=now, now_ms=1000 * now, timeout_seconds=15)
        yield tracker.contact


@pytest.mark.parametrize(
    ("stored", "rounds", "states"),
    [
        ("?", "assasssaa", "aaaaaasra"),
        ("?", "asssasasaa", "aaasrsrsra"),
        ("?", "aoaa", "aora"),
        ("?", "awwawww", "aaaaaaw"),
        ("a", "ssss", "???s"),
        ("a", "oa", "?a"),
        ("s", "saa", "sra"),
    ],
)
def test_region_contact_state_tracks_check_results_without_flapping(stored, rounds, states):
    found = [contact.state for contact in contacts_after(rounds, stored=stored)]
    assert found == [LETTERS[letter] for letter in states]


def test_one_failed_check_after_local_pause_does_not_mark_region_lost():
    assert not any(contact.is_lost for contact in contacts_after("as", interval_seconds=600))


def test_region_outage_start_time_survives_restart_and_brief_recovery():
    assert {contact.since_ms for contact in contacts_after("saso", stored="s")} == {7}
