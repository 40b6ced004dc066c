"""Cross-origin rules: their documents, and which request they allow."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.s3 import core
from rs3gw.s3.core import cors_rules
from rs3gw.s3.core.cors_rules import CorsRule
from rs3gw.s3.core.errors import S3Error

RULE = (
    "<CORSRule><AllowedOrigin>https://a.example</AllowedOrigin>"
    "<AllowedMethod>GET</AllowedMethod></CORSRule>"
)


@contextlib.contextmanager
def refused(code):
    with pytest.raises(S3Error) as caught:
        yield
    assert caught.value.code == code


def document(rules):
    return f'<CORSConfiguration xmlns="{core.xml.NAMESPACE}">{rules}</CORSConfiguration>'.encode()


def rule_with(extra):
    return document(RULE.replace("</CORSRule>", extra + "</CORSRule>"))


def test_cors_xml_is_parsed():
    body = document(
        "<CORSRule><ID>one</ID><AllowedOrigin>*</AllowedOrigin><AllowedOrigin>x</AllowedOrigin>"
        "<AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>"
        "<AllowedHeader>x-AMZ-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader>"
        "<MaxAgeSeconds>3000</MaxAgeSeconds></CORSRule>"
    )
    assert cors_rules.parse_cors(body) == (
        CorsRule(
            rule_id="one",
            origins=("*", "x"),
            methods=("GET", "PUT"),
            headers=("x-AMZ-*",),
            exposed=("ETag",),
            max_age_seconds=3000,
        ),
    )


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"not xml", "MalformedXML"),
        (document(""), "MalformedXML"),
        (b"<Other/>", "MalformedXML"),
        (document("<CORSRule><AllowedMethod>GET</AllowedMethod></CORSRule>"), "MalformedXML"),
        (document("<CORSRule><AllowedOrigin>*</AllowedOrigin></CORSRule>"), "MalformedXML"),
        (document(RULE + "<Other/>"), "MalformedXML"),
        (rule_with("<Other/>"), "MalformedXML"),
        (rule_with("<MaxAgeSeconds>soon</MaxAgeSeconds>"), "MalformedXML"),
        (rule_with("<MaxAgeSeconds>-1</MaxAgeSeconds>"), "MalformedXML"),
        (rule_with("<AllowedMethod>PATCH</AllowedMethod>"), "InvalidRequest"),
        (rule_with("<AllowedMethod>get</AllowedMethod>"), "InvalidRequest"),
        (rule_with("<AllowedOrigin>*.a.*</AllowedOrigin>"), "InvalidRequest"),
        (rule_with("<AllowedHeader>**</AllowedHeader>"), "InvalidRequest"),
        (rule_with("<ExposeHeader>*</ExposeHeader>"), "InvalidRequest"),
        (rule_with("<ExposeHeader>a&#10;Set-Cookie: b</ExposeHeader>"), "MalformedXML"),
        (rule_with(f"<ID>{'i' * 256}</ID>"), "InvalidRequest"),
        (document(RULE * 101), "InvalidRequest"),
        (document(f"<!--{'c' * 65536}-->{RULE}"), "EntityTooLarge"),
    ],
)
def test_invalid_cors_xml_is_refused(body, code):
    with refused(code):
        cors_rules.parse_cors(body)


def test_cors_accepts_100_rules_and_empty_origin():
    assert len(cors_rules.parse_cors(document(RULE * 100))) == 100
    empty = document("<CORSRule><AllowedOrigin/><AllowedMethod>PUT</AllowedMethod></CORSRule>")
    assert cors_rules.parse_cors(empty)[0].origins == ("",)


TEXT = st.text("abc-.<&é", max_size=6)
RULES = st.lists(
    st.builds(
        CorsRule,
        rule_id=TEXT,
        origins=st.lists(TEXT, min_size=1, max_size=3).map(tuple),
        methods=st.lists(st.sampled_from(sorted(cors_rules.METHODS)), min_size=1).map(tuple),
        headers=st.lists(TEXT, max_size=3).map(tuple),
        exposed=st.lists(TEXT, max_size=3).map(tuple),
        max_age_seconds=st.none() | st.integers(0, 10**6),
    ),
    min_size=1,
    max_size=4,
).map(tuple)


@given(RULES)
def test_cors_rules_round_trip_through_xml_and_json(rules):
    assert cors_rules.parse_cors(cors_rules.cors_xml(rules)) == rules
    assert cors_rules.from_json(cors_rules.to_json(rules)) == rules


def rule(*origins, methods=("GET",), **more):
    return CorsRule(origins=origins, methods=methods, **more)


def match_cors(rules, origin, method="GET", headers=()):
    return cors_rules.match_request(rules, origin=origin, method=method, request_headers=headers)


@pytest.mark.parametrize(
    ("pattern", "origin", "is_allowed"),
    [
        ("*suffix", "foo.suffix", True),
        ("*suffix", "foo.suffix.get", False),
        ("start*end", "start_end", True),
        ("start*end", "startend", True),
        ("start*end", "start", False),
        ("aba*aba", "aba", False),
        ("aba*aba", "ababa", False),
        ("prefix*", "prefix", True),
        ("prefix*", "notprefix", False),
        ("https://a.example", "https://a.example", True),
        ("https://a.example", "https://a.example.evil", False),
        ("https://a.example", "https://aXexample", False),
        ("https://*.a.example", "https://b.a.example", True),
        ("https://*.a.example", "http://b.a.example", False),
    ],
)
def test_origin_pattern_supports_one_wildcard(pattern, origin, is_allowed):
    answer = match_cors([rule(pattern)], origin)
    assert (answer is not None) == is_allowed
    if answer is not None:
        assert answer["Access-Control-Allow-Origin"] == origin


def test_allow_origin_is_wildcard_only_for_bare_wildcard_rule():
    everyone = match_cors([rule("*")], "https://a.example")
    assert everyone["Access-Control-Allow-Origin"] == "*"
    assert "Access-Control-Allow-Credentials" not in everyone
    named = match_cors([rule("https://*")], "https://a.example")
    assert named["Access-Control-Allow-Origin"] == "https://a.example"
    assert named["Access-Control-Allow-Credentials"] == "true"


def test_every_requested_header_must_be_allowed():
    rules = [rule("*", headers=("x-AMZ-*", "Content-Type"))]
    answer = match_cors(rules, "o", headers=("X-Amz-Date", " content-TYPE"))
    assert answer["Access-Control-Allow-Headers"] == "x-amz-date, content-type"
    assert match_cors(rules, "o", headers=("x-amz-date", "x-other")) is None
    assert match_cors([rule("*")], "o", headers=("x-other",)) is None
    assert match_cors([rule("*", headers=("*",))], "o", headers=("x-other",)) is not None


def test_first_fully_matching_cors_rule_applies():
    rules = [
        rule("*", methods=("PUT",), max_age_seconds=1),
        rule("b", max_age_seconds=2),
        rule("a", max_age_seconds=3),
        rule("*", exposed=("ETag", "x-amz-id-2"), max_age_seconds=4),
    ]
    assert match_cors(rules, "a")["Access-Control-Max-Age"] == "3"
    assert match_cors(rules, "c") == {
        "Access-Control-Allow-Origin": "*",
        "Access-Control-Allow-Methods": "GET",
        "Access-Control-Expose-Headers": "ETag, x-amz-id-2",
        "Access-Control-Max-Age": "4",
        "Vary": "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
    }
    assert match_cors(rules, "a", "DELETE") is None
