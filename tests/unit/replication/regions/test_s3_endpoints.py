"""Errors and checks of S3 endpoints, and seekable request bodies."""

import io

import pytest
from botocore.exceptions import ClientError, ConnectTimeoutError, ParamValidationError, SSLError

from cluster.errors import PeerUnreachable
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.log.sending.link_breakers import classify_error
from replication.regions.core.region_checks import Verdict, clock_check, worst_verdict
from replication.regions.s3_endpoints.errors import classify, translate_errors
from replication.regions.s3_endpoints.reader import RangeReader, md5_of
from rs3gw.common.allowed_addresses import refusal_reason

DATA = bytes(range(256)) * 10


def answer(status, code, message="", **headers):
    metadata = {"HTTPStatusCode": status, "HTTPHeaders": headers}
    return ClientError(
        {"Error": {"Code": code, "Message": message}, "ResponseMetadata": metadata}, "PutObject"
    )


@pytest.mark.parametrize(
    ("status", "code", "outcome"),
    [
        (403, "InvalidAccessKeyId", Outcome.CONFIG_ERROR),
        (403, "403", Outcome.CONFIG_ERROR),
        (301, "PermanentRedirect", Outcome.CONFIG_ERROR),
        (400, "AuthorizationHeaderMalformed", Outcome.CONFIG_ERROR),
        (503, "SlowDown", Outcome.BUSY),
        (429, "TooManyRequests", Outcome.BUSY),
        (507, "InsufficientStorage", Outcome.PEER_FULL),
        (403, "QuotaExceeded", Outcome.PEER_FULL),
        (500, "InternalError", Outcome.FAILED),
        (503, "ServiceUnavailable", Outcome.FAILED),
    ],
)
def test_s3_error_codes_map_to_link_outcomes(status, code, outcome):
    error = classify(answer(status, code), "http://far")
    assert isinstance(error, DestinationRefused)
    assert classify_error(error) is outcome


@pytest.mark.parametrize(
    "error",
    [
        answer(400, "InvalidStorageClass"),
        answer(400, "MetadataTooLarge"),
        answer(403, "AccessDenied", "Object is WORM protected and cannot be overwritten"),
    ],
)
def test_per_object_error_does_not_stop_link(error):
    assert isinstance(classify(error, "http://far"), EventRefused)


def test_slow_down_response_carries_retry_after():
    told = classify(answer(503, "SlowDown", **{"retry-after": "7"}), "http://far")
    assert told.retry_after_seconds == 7


@pytest.mark.parametrize(
    ("raised", "expected"),
    [
        (ConnectTimeoutError(endpoint_url="http://far"), PeerUnreachable),
        (SSLError(endpoint_url="http://far", error="self-signed"), DestinationRefused),
        (ParamValidationError(report="Key"), EventRefused),
    ],
)
def test_client_library_errors_are_translated(raised, expected):
    with pytest.raises(expected), translate_errors("http://far"):
        raise raised


def reader(start=10, size=1000, chunk=7):
    def open_range(first, length):
        piece = DATA[first : first + length]
        return iter([piece[at : at + chunk] for at in range(0, len(piece), chunk)])

    return RangeReader(open_range, start, size)


def test_range_reader_supports_seek_and_reread():
    body = reader().prime()
    assert len(body) == 1000
    assert body.read(3) == DATA[10:13]
    assert body.seek(500) == 500
    assert body.read(20) == DATA[510:530]
    assert body.seek(0, io.SEEK_END) == 1000
    assert body.read() == b""
    body.seek(0)
    buffer = bytearray(64)
    assert body.readinto(buffer) == 64
    assert bytes(buffer) == DATA[10:74]
    body.seek(0)
    assert md5_of(body) == md5_of(DATA[10:1010])
    assert body.read() == DATA[10:1010]


def test_truncated_object_raises_instead_of_short_read():
    with pytest.raises(OSError, match="is shorter than its size"):
        reader(start=len(DATA) - 5, size=10).read()


@pytest.mark.parametrize(
    ("address", "allowed", "is_refused"),
    [
        ("10.0.0.5", (), False),
        ("2001:db8::1", (), False),
        ("127.0.0.1", (), True),
        ("127.8.8.8", ("loopback",), False),
        ("::1", (), True),
        ("::ffff:127.0.0.1", (), True),
        ("169.254.169.254", ("loopback",), True),
        ("64:ff9b::a9fe:a9fe", ("loopback",), True),
        ("64:ff9b::a00:5", (), False),
        ("2002:7f00:1::", (), True),
        ("169.254.169.254", ("link-local",), False),
        ("fe80::1%eth0", (), True),
        ("fd00:ec2::254", (), True),
        ("0.0.0.0", ("loopback", "link-local"), True),
        ("224.0.0.1", ("loopback", "link-local"), True),
        ("example.com", (), True),
    ],
)
def test_restricted_and_invalid_endpoint_addresses_are_refused(address, allowed, is_refused):
    assert bool(refusal_reason(address, allowed)) is is_refused


def test_clock_check_verdict_depends_on_skew():
    assert clock_check(1, "x").verdict is Verdict.OK
    assert clock_check(-20, "x").verdict is Verdict.WARNING
    assert "behind" in clock_check(-20, "x").found
    assert clock_check(1000, "x").verdict is Verdict.FAILED
    assert clock_check(None, "x").verdict is Verdict.WARNING
    assert worst_verdict([]) is Verdict.OK
    assert worst_verdict(["ok", "failed", "warning"]) is Verdict.FAILED
