"""A node's log line for a request, found by the request ID that the client received."""

import re

import pytest
import requests
from botocore.exceptions import ClientError

from rs3gw.common.logs import request_log
from tests.helpers.servers import wait_until


def log_line(node, request_id):
    """Return the line of a request, which is written when its response is sent."""

    def find():
        text = (node.directory / "web.log").read_text()
        return [li for li in text.splitlines() if f"request_id={request_id}" in li]

    wait_until(find, seconds=10, what=f"the log names {request_id}")
    (line,) = find()
    return line


def test_write_is_logged_with_request_id_and_change_id(node, s3, bucket):
    answer = s3.put_object(Bucket=bucket, Key="a b\n", Body=b"12345")["ResponseMetadata"]
    line = log_line(node, answer["RequestId"])
    dot = answer["HTTPHeaders"]["x-rs3gw-after"].replace(":", ".")
    for wanted in ("PutObject", f"bucket={bucket}", r'key="a b\n"', "status=200", f"dots={dot}"):
        assert wanted in line
    assert re.search(r"duration_ms=\d+\.\d", line)


def test_refused_write_is_logged_with_error_code(node, s3, bucket):
    with pytest.raises(ClientError) as refused:
        s3.put_object(Bucket=f"{bucket}-not-there", Key="a", Body=b"")
    line = log_line(node, refused.value.response["ResponseMetadata"]["RequestId"])
    assert "status=404" in line and "error=NoSuchBucket" in line and "dots=" not in line


def test_presigned_url_signature_is_not_logged(node, s3, bucket):
    url = s3.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "a"})
    answer = requests.put(url, data=b"1", timeout=10)
    assert "access_key=RSTEST" in log_line(node, answer.headers["x-amz-request-id"])
    signature = re.search(r"Signature=([^&]+)", url)[1]
    assert signature not in (node.directory / "web.log").read_text()


@pytest.mark.parametrize(
    ("wanted", "status", "is_change", "has_line"),
    [
        ("errors", 200, True, False),
        ("errors", 403, True, False),
        ("errors", 500, False, True),
        ("writes", 200, True, True),
        ("writes", 200, False, False),
        ("writes", 503, False, True),
        ("all", 200, False, True),
    ],
)
def test_access_log_setting_selects_logged_requests(settings, wanted, status, is_change, has_line):
    settings.RS3GW_ACCESS_LOG = wanted
    assert request_log.should_log(status, is_change=is_change) is has_line


def test_logging_of_failed_requests_is_rate_limited(settings, monkeypatch):
    monkeypatch.setattr(request_log.clock, "monotonic", lambda: 7.0)
    written = [request_log.should_log(503, is_change=True) for _ in range(1000)]
    assert sum(written) == request_log.FAILURES_PER_SECOND
