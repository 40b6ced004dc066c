"""URL-safe Base64 is read in both alphabets, without a warning."""

import pytest

from rs3gw.common import url_base64


@pytest.mark.parametrize("text", ["-_8=", "+/8=", b"-_8=", "-_8==="])
def test_both_alphabets_give_the_same_bytes(text):
    assert url_base64.decode(text) == b"\xfb\xff"


def test_other_characters_are_skipped_unless_the_reader_is_strict():
    assert url_base64.decode("-_ 8=") == b"\xfb\xff"
    with pytest.raises(ValueError, match="base64"):
        url_base64.decode("-_ 8=", is_strict=True)


@pytest.mark.parametrize("text", ["-_8", "é"])
def test_missing_padding_and_other_scripts_are_refused(text):
    with pytest.raises(ValueError, match="padding|ascii"):
        url_base64.decode(text)
