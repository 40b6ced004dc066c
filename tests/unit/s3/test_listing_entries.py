"""Listing entries: formatting done once per page must be right for each object."""

import json
from xml.etree import ElementTree

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.common import clock, hlc
from rs3gw.s3 import response
from rs3gw.s3.core import xml
from rs3gw.s3.objects.list_operations import contents_xml, iso_ms
from rs3gw.storage.listing import ListingRow

YEAR_2100_MS = 4_102_444_800_000


def line(key="a", **changes):
    """Return what the index has of an object."""
    plain = ListingRow(key, "e" * 32, 5, hlc.pack(1_766_077_123_456), "{}", "{}", "", None)
    return plain._replace(**changes)


def parsed(*lines, encoding="", owner=""):
    """Return the objects as a client reads them."""
    text = contents_xml(lines, encoding, owner)
    return list(ElementTree.fromstring(f"<page>{text}</page>"))


@given(st.integers(0, YEAR_2100_MS))
def test_listing_timestamp_format_matches_other_responses(milliseconds):
    assert iso_ms(milliseconds) == response.iso_date(clock.from_ms(milliseconds))


@given(st.lists(st.text(st.characters(codec="utf-8"))), st.sampled_from(["", "url"]))
def test_batch_key_encoding_matches_single_key_encoding(keys, encoding):
    assert xml.key_texts(keys, encoding) == [xml.key_text(key, encoding) for key in keys]


def test_special_character_in_one_of_many_keys_is_escaped():
    found = parsed(line("a"), line("b & c"), line("d"))
    assert [item.findtext("Key") for item in found] == ["a", "b & c", "d"]


def test_listing_shows_storage_class_and_owner_per_object(monkeypatch):
    monkeypatch.setattr(response.other_accounts, "name_shown_to", lambda _, owner: owner.title())
    named = line(headers=json.dumps({"owner": "olga", "storage_class": "GLACIER"}))
    first, second = parsed(named, line(), owner="root")
    assert (first.findtext("Owner/ID"), second.findtext("Owner/ID")) == ("olga", "root")
    assert (first.findtext("StorageClass"), second.findtext("StorageClass")) == (
        "GLACIER_IR",
        "STANDARD",
    )


def test_listing_shows_checksum_algorithms_and_type():
    sums = json.dumps(
        {"crc32": "3q2+7w==", "sha256": "n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg="}
    )
    some, none = parsed(line(checksums=sums, checksum_type="FULL_OBJECT"), line())
    assert [one.text for one in some.findall("ChecksumAlgorithm")] == ["CRC32", "SHA256"]
    assert some.findtext("ChecksumType") == "FULL_OBJECT"
    assert none.find("ChecksumAlgorithm") is None
