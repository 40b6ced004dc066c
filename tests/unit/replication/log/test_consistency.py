"""Bucket consistency settings: values, text form, and effect with unresponsive members."""

import pytest

from cluster.core.config import ReplicationMode
from replication.log.core.consistency_and_quorum_sizes import (
    DEFAULT,
    BadConsistency,
    Consistency,
    ReadMode,
    effective_write_mode,
    make_consistency,
    parse,
)

SYNC = ReplicationMode.SYNCHRONOUS
ASYNC = ReplicationMode.ASYNCHRONOUS
QUORUM = ReplicationMode.QUORUM


@pytest.mark.parametrize(
    "wanted",
    [
        DEFAULT,
        Consistency(write=QUORUM, read=ReadMode.QUORUM),
        Consistency(write=SYNC, degrade_after_seconds=60),
    ],
)
def test_consistency_setting_round_trips_through_text(wanted):
    assert parse(wanted.to_text()) == wanted


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        (("two",), "write mode"),
        (("sync", "near"), "read mode"),
        (("sync", "local", -1), "must be 0 to"),
        (("sync", "local", 10**9), "must be 0 to"),
        (("quorum", "local", 10), "needs the write mode sync"),
    ],
)
def test_invalid_consistency_values_are_rejected(values, reason):
    with pytest.raises(BadConsistency, match=reason):
        make_consistency(*values)


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"write": 1}', '{"write":"x","read":"local"}'])
def test_malformed_consistency_text_is_rejected(text):
    with pytest.raises(BadConsistency):
        parse(text)


@pytest.mark.parametrize(
    ("after", "silences", "mode"),
    [
        (0, [1000.0], SYNC),
        (60, [], SYNC),
        (60, [59.9], SYNC),
        (60, [5.0, 60.0], ASYNC),
    ],
)
def test_synchronous_bucket_degrades_after_configured_timeout(after, silences, mode):
    wanted = Consistency(write=SYNC, degrade_after_seconds=after)
    assert effective_write_mode(wanted, QUORUM, silences) == mode


def test_bucket_without_write_mode_uses_default():
    assert effective_write_mode(DEFAULT, QUORUM, [9999.0]) == QUORUM


def test_former_default_of_local_reads_becomes_the_new_default():
    assert parse('{"write":"sync","read":"local","degrade_after_seconds":0}').read == "latest"


@pytest.mark.parametrize("read", ["latest", "local"])
def test_read_mode_is_stored_in_a_form_that_earlier_releases_read(read):
    text = make_consistency(read=read).to_text()

    assert parse(text).read == read
    assert '"read":"local"' in text
