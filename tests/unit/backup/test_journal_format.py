"""Records of the journal are found in a damaged file, and count only without a gap."""

import pytest

from rs3gw.backup.core import journal_format
from rs3gw.backup.core.backup_format import DamagedFile
from rs3gw.backup.core.journal_format import Chains, Record, Span, TableChanges

KEY = bytes(32)
CHANGES = {"storage.bucket": TableChanges([1, 2], [[1, "photos", b"\0", None]])}


def sealed(after, last):
    return journal_format.seal(Span(after, last, 0, True), CHANGES, KEY, bytes([after]) * 12)


def ends_in(data):
    records, is_damaged = journal_format.scan("file", data)
    return [one.span.last for one in records], is_damaged


def record(after, last, *, is_consistent=True):
    return Record(Span(after, last, 0, is_consistent), "file", 0, 0)


def test_record_opens_only_with_its_key():
    [found], _ = journal_format.scan("file", data := sealed(1, 2))
    assert journal_format.unseal(found, data, KEY) == CHANGES
    with pytest.raises(DamagedFile):
        journal_format.unseal(found, data, b"x" * 32)


def test_file_that_is_torn_at_any_byte_has_its_whole_records():
    first, second = journal_format.padded(sealed(1, 2)), sealed(2, 3)
    assert ends_in(first + second) == ([2, 3], False)
    for size in range(len(second)):
        assert ends_in(first + second[:size] + bytes(500)) == ([2], False)


def test_any_flipped_bit_costs_one_record_and_is_noticed():
    first, second = sealed(1, 2), sealed(2, 3)
    for at in range(len(first)):
        damaged = first[:at] + bytes([first[at] ^ 1]) + first[at + 1 :]
        assert ends_in(damaged + second) == ([3], True)


def is_garbled(data):
    return journal_format.has_garbled_end(data, journal_format.scan("file", data)[0])


def two_appends():
    """Return a short append and one of several blocks, and the size of the latter's record."""
    changes = {"table": journal_format.TableChanges([1], [bytes(9000)])}
    long = journal_format.seal(Span(2, 3, 0, True), changes, KEY, bytes(12))
    return journal_format.padded(sealed(1, 2)), journal_format.padded(long), len(long)


def test_sectors_that_a_crash_has_not_written_are_no_garbled_end():
    first, second, _ = two_appends()
    assert not is_garbled(first + second)
    for at in range(0, len(second), 512):
        assert not is_garbled(first + second[:at])
        assert not is_garbled(first + second[:at].ljust(len(second), b"\0"))
        assert not is_garbled(first + second[:at] + bytes(512) + second[at + 512 :])


def test_changed_byte_in_the_last_record_is_a_garbled_end():
    first, second, size = two_appends()
    for at in (*range(50), 5000, size - 1):
        damaged = second[:at] + bytes([second[at] ^ 1]) + second[at + 1 :]
        assert is_garbled(first + damaged) and is_garbled(damaged)
    assert is_garbled(first + b"x" * 4096)


def test_chain_ends_at_a_gap_and_only_at_a_state_that_the_database_had():
    records = [record(5, 9), record(1, 3), record(3, 4, is_consistent=False), record(1, 3)]
    assert Chains(1, records).end() == 3
    assert Chains(1, [*records, record(4, 5)]).end() == 9
    assert Chains(2, records).end() == 2


def test_recovered_node_continues_beside_a_record_that_was_never_answered():
    chains = Chains(1, [record(1, 2), record(2, 3), recovered := record(2, 100)])
    assert chains.records_up_to(chains.end()) == [record(1, 2), recovered]
