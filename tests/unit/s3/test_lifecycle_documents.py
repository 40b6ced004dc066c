"""Lifecycle documents: what is read from them, what is refused, what is written."""

import contextlib
import json
from datetime import UTC, datetime

import pytest

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Expiration,
    LifecycleFilter,
    LifecycleRule,
    NoncurrentExpiration,
    Transition,
)
from rs3gw.s3.lifecycle.core.lifecycle_xml import from_json, lifecycle_xml, parse_lifecycle, to_json

DATE = datetime(2017, 9, 27, tzinfo=UTC)
DAYS = "<Expiration><Days>1</Days></Expiration>"
NEXT = "<NoncurrentDays>1</NoncurrentDays>"
TAG = "<Tag><Key>k</Key><Value>v</Value></Tag>"
MARKER = "<ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>"
ABORT = (
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>"
    "</AbortIncompleteMultipartUpload>"
)


@contextlib.contextmanager
def refused(code):
    with pytest.raises(S3Error) as caught:
        yield
    assert caught.value.code == code


def parse(rules):
    text = f'<LifecycleConfiguration xmlns="{xml.NAMESPACE}">{rules}</LifecycleConfiguration>'
    return parse_lifecycle(text.encode(), new_id=lambda: "made")


def rule(actions=DAYS, *, chosen="<Filter/>", status="Enabled", rule_id="one"):
    return f"<Rule><ID>{rule_id}</ID>{chosen}<Status>{status}</Status>{actions}</Rule>"


def expiration(inner):
    return rule(f"<Expiration>{inner}</Expiration>")


def rule_with_filter(inner):
    return rule(chosen=f"<Filter>{inner}</Filter>")


def noncurrent(inner):
    return rule(f"<NoncurrentVersionExpiration>{inner}</NoncurrentVersionExpiration>")


def transition(inner):
    return rule(f"<Transition>{inner}</Transition>")


def rule_with_and_filter(inner):
    return rule_with_filter(f"<And>{inner}</And>")


FULL = LifecycleRule(
    rule_id="full",
    is_enabled=False,
    filter=LifecycleFilter(
        prefix="lögs/",
        tags=(("a", "1"), ("b", "<")),
        larger_than_bytes=0,
        smaller_than_bytes=9,
        is_and=True,
    ),
    expiration=Expiration(date=datetime(2017, 9, 28, tzinfo=UTC)),
    noncurrent_expiration=NoncurrentExpiration(days=3, newer_versions=2),
    transitions=(Transition(storage_class="GLACIER", date=DATE),),
    noncurrent_transitions=(
        Transition(storage_class="STANDARD_IA", days=0, newer_versions=1),
        Transition(storage_class="GLACIER_IR", days=2),
    ),
)
VARIED = (
    FULL,
    LifecycleRule(rule_id="days", filter=LifecycleFilter(), expiration=Expiration(days=7)),
    LifecycleRule(rule_id="no", filter=LifecycleFilter(prefix=""), abort_days=5),
    LifecycleRule(
        rule_id="marker",
        filter=LifecycleFilter(larger_than_bytes=5),
        expiration=Expiration(expired_delete_marker=True),
    ),
    LifecycleRule(
        rule_id="kept",
        filter=LifecycleFilter(tags=(("k", ""),)),
        noncurrent_expiration=NoncurrentExpiration(days=1, newer_versions=1),
    ),
    LifecycleRule(
        rule_id="two", filter=LifecycleFilter(), expiration=Expiration(expired_delete_marker=False)
    ),
)
LEGACY = (
    LifecycleRule(rule_id="l", prefix="p/", expiration=Expiration(days=1)),
    LifecycleRule(rule_id="m", prefix="", is_enabled=False, abort_days=1),
)


@pytest.mark.parametrize("rules", [VARIED, LEGACY])
def test_lifecycle_rules_round_trip_through_xml_and_json(rules):
    assert parse_lifecycle(lifecycle_xml(rules), new_id=lambda: "made") == rules
    assert from_json(json.loads(json.dumps(to_json(rules)))) == rules


def test_rule_without_id_gets_generated_id():
    assert parse(rule(rule_id=""))[0].rule_id == "made"
    without = rule().replace("<ID>one</ID>", "")
    assert parse(without)[0].rule_id == "made"


@pytest.mark.parametrize(
    "text", ["2017-09-27", "2017-09-27T00:00:00Z", "2017-09-27T00:00:00.000Z",
             "2017-09-27T02:00:00+02:00", "2017-09-27T00:00:00"]
)  # fmt: skip
def test_lifecycle_expiration_date_at_midnight_is_parsed(text):
    assert parse(expiration(f"<Date>{text}</Date>"))[0].expiration.date == DATE


@pytest.mark.parametrize(
    "rules",
    [
        "",
        "<Other/>",
        rule(status="enabled"),
        rule(status=""),
        rule(chosen=""),
        rule(chosen="<Prefix/><Filter/>"),
        rule(chosen="<Filter/><Filter/>"),
        rule("<Other/>"),
        rule("<Expiration/>"),
        expiration("<Days>1</Days>" + MARKER),
        expiration("<Days>1</Days><Date>2017-09-27</Date>"),
        expiration("<Days>one</Days>"),
        expiration("<Days>1.5</Days>"),
        expiration("<Days>2147483648</Days>"),
        expiration("<Days>1</Days><Days>2</Days>"),
        expiration("<Date>20170927</Date>"),
        expiration("<Date>2017-13-27</Date>"),
        expiration("<Date>0001-01-01T00:00:00+23:00</Date>"),
        expiration("<ExpiredObjectDeleteMarker>yes</ExpiredObjectDeleteMarker>"),
        rule_with_filter(TAG + TAG.replace(">k<", ">l<")),
        rule_with_filter("<Prefix>p</Prefix>" + TAG),
        rule_with_filter("<Prefix>p</Prefix><And><Prefix>p</Prefix></And>"),
        rule_with_filter("<Tag><Key>k</Key></Tag>"),
        rule_with_filter("<ObjectSizeGreaterThan>big</ObjectSizeGreaterThan>"),
        rule_with_and_filter("<And/>"),
        noncurrent(""),
        # Only the pair says when; alone it would count as 0 days.
        noncurrent("<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"),
        rule("<AbortIncompleteMultipartUpload/>"),
        transition("<Days>1</Days>"),
        transition("<StorageClass>GLACIER</StorageClass>"),
        transition("<Days>1</Days><StorageClass>CHEAP</StorageClass>"),
        transition("<Days>1</Days><Date>2017-09-27</Date><StorageClass>GLACIER</StorageClass>"),
    ],
)
def test_schema_violation_returns_malformed_xml(rules):
    with refused("MalformedXML"):
        parse(rules)


@pytest.mark.parametrize(
    "rules",
    [
        rule(rule_id="i" * 256),
        rule() + rule(),
        expiration("<Days>0</Days>"),
        expiration("<Days>-1</Days>"),
        expiration("<Date>2017-09-27T00:00:01Z</Date>"),
        expiration("<Date>2017-09-27T00:00:00+01:00</Date>"),
        noncurrent("<NoncurrentDays>0</NoncurrentDays>"),
        noncurrent(NEXT + "<NewerNoncurrentVersions>0</NewerNoncurrentVersions>"),
        noncurrent(NEXT + "<NewerNoncurrentVersions>101</NewerNoncurrentVersions>"),
        rule(ABORT.replace("2", "0")),
        transition("<Days>-1</Days><StorageClass>GLACIER</StorageClass>"),
        rule(DAYS + "<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>"),
        rule(
            "<Expiration><Date>2017-09-27</Date></Expiration>"
            "<Transition><Date>2017-09-27</Date><StorageClass>GLACIER</StorageClass></Transition>"
        ),
        rule(
            "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays>"
            "</NoncurrentVersionExpiration><NoncurrentVersionTransition><NoncurrentDays>3"
            "</NoncurrentDays><StorageClass>GLACIER</StorageClass></NoncurrentVersionTransition>"
        ),
        rule(
            "<Transition><Days>9</Days><StorageClass>STANDARD_IA</StorageClass></Transition>"
            "<Transition><Days>3</Days><StorageClass>GLACIER</StorageClass></Transition>"
        ),
    ],
)
def test_values_out_of_range_are_invalid_arguments(rules):
    with refused("InvalidArgument"):
        parse(rules)


@pytest.mark.parametrize(
    "rules",
    [
        rule(""),
        rule() + rule(chosen="<Prefix/>", rule_id="two"),
        "".join(rule(rule_id=f"r{number}") for number in range(1001)),
        rule_with_and_filter(TAG * 2),
        rule(ABORT, chosen=f"<Filter>{TAG}</Filter>"),
        rule(ABORT, chosen="<Filter><ObjectSizeLessThan>5</ObjectSizeLessThan></Filter>"),
        rule(f"<Expiration>{MARKER}</Expiration>", chosen=f"<Filter>{TAG}</Filter>"),
        rule_with_filter(f"<Prefix>{'ö' * 513}</Prefix>"),
        rule_with_filter("<ObjectSizeGreaterThan>-1</ObjectSizeGreaterThan>"),
        rule_with_and_filter(
            "<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan>"
            "<ObjectSizeLessThan>5</ObjectSizeLessThan>"
        ),
        rule(
            "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>"
            "<NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration>",
            chosen="<Prefix/>",
        ),
        rule("<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>" * 2),
        rule(
            DAYS
            + "<Transition><Date>2017-09-27</Date><StorageClass>GLACIER</StorageClass></Transition>"
        ),
    ],
)
def test_rules_that_contradict_themselves_are_invalid_requests(rules):
    with refused("InvalidRequest"):
        parse(rules)


def test_invalid_filter_tag_is_refused():
    with refused("InvalidTag"):
        parse(rule_with_filter(TAG.replace("<Key>k", f"<Key>{'k' * 129}")))


def test_lifecycle_filter_accepts_empty_prefix_with_size_condition():
    size = "<Prefix/><ObjectSizeGreaterThan>2000</ObjectSizeGreaterThan>"
    expected = LifecycleFilter(prefix="", larger_than_bytes=2000)
    assert parse(rule_with_filter(size))[0].filter == expected


def test_lifecycle_configuration_accepts_1000_rules():
    assert len(parse("".join(rule(rule_id=f"r{number}") for number in range(1000)))) == 1000
