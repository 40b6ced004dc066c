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
def test_states_follow_rounds_without_flapping(stored, rounds, states):
    found = [contact.state for contact in contacts_after(rounds, stored=stored)]
    assert found == [LETTERS[letter] for letter in states]


def test_one_failed_round_after_own_suspension_loses_no_contact():
    assert not any(contact.is_lost for contact in contacts_after("as", interval_seconds=600))


def test_outage_keeps_its_start_over_restart_and_relapse():
    assert {contact.since_ms for contact in contacts_after("saso", stored="s")} == {7}
