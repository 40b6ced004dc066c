"""Malicious XML documents, names and texts."""

import logging

import pytest

from rs3gw.common.logs.log_format import LineFormatter
from rs3gw.s3.core import signature_v4, xml
from rs3gw.s3.core.errors import S3Error

BOMB = (
    '<?xml version="1.0" encoding="{}"?><!DOCTYPE a [<!ENTITY x "yyyyyyyy">'
    '<!ENTITY z "&x;&x;&x;">]><Tagging><TagSet><Tag><Key>&z;</Key><Value/></Tag></TagSet></Tagging>'
)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "utf-16-le", "utf-16-be"])
def test_xml_entities_are_refused_in_every_encoding(encoding):
    with pytest.raises(S3Error) as refused:
        xml.parse_tagging(BOMB.format(encoding[:6]).encode(encoding), tags_max=10)
    assert refused.value.code == "MalformedXML"


def test_untrusted_text_cannot_forge_log_lines():
    forged = "no\n2026-01-01 ERROR root all is lost\r\x1b[2J"
    record = logging.LogRecord("a", logging.INFO, "", 0, "asked for %s", (forged,), None)
    first, *others = LineFormatter().format(record).split("\n")
    assert first.endswith(" INFO a asked for no")
    assert all(line.startswith("    ") for line in others)
    assert "\x1b" not in "".join(others)
    assert "\r" not in "".join(others)


def test_signatures_are_compared_in_constant_time(monkeypatch):
    compared = []
    monkeypatch.setattr(
        signature_v4.hmac,
        "compare_digest",
        lambda *both: bool(compared.append(both)) or both[0] == both[1],
    )
    assert signature_v4.signatures_match("ab", "ab")
    assert not signature_v4.signatures_match("ab", "ax")
    assert len(compared) == 2
