"""Backups suit providers that are busy, take few parts, or want the bucket in the host name."""

import io
from itertools import islice
from types import SimpleNamespace

import pytest
from botocore.awsrequest import AWSResponse
from botocore.exceptions import EndpointConnectionError
from botocore.httpsession import URLLib3Session
from urllib3.response import HTTPResponse

from rs3gw.backup import s3_retries
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.part_sizes import part_sizes
from rs3gw.backup.s3_destination import PATIENCE_SECONDS, S3Destination
from rs3gw.backup_status.core.backup_plans import Plan

GIB = 2**30
ANSWER = b"<Result><UploadId>1</UploadId></Result>"
BUSY, AWAY = (503, "SlowDown"), (0, "")


class Provider:
    """Answers in place of the network, and has its own clock."""

    def __init__(self):
        self.seconds, self.done, self.trouble = 0.0, [], lambda _: None

    def pause(self, seconds):
        self.seconds += seconds

    def send(self, request):
        sent = request.body.read() if hasattr(request.body, "read") else None
        status, code = self.trouble(request) or (200, "")
        if not status:
            raise EndpointConnectionError(endpoint_url=request.url)
        if not code:
            self.done.append((request.method, sent))
        body = f"<Error><Code>{code}</Code></Error>".encode() if code else ANSWER
        raw = HTTPResponse(io.BytesIO(body), preload_content=False)
        return AWSResponse(request.url, status, {"ETag": '"1"'}, raw)

    def destination(self):
        plan = Plan(destination="s3://vault", endpoint="http://localhost:9", access_key="key")
        return S3Destination(plan, "secret", pause=self.pause)


@pytest.fixture
def provider(monkeypatch):
    made = Provider()
    monkeypatch.setattr(URLLib3Session, "send", lambda _, request: made.send(request))
    monkeypatch.setattr(s3_retries, "clock", SimpleNamespace(monotonic=lambda: made.seconds))
    return made


@pytest.mark.parametrize("trouble", [BUSY, AWAY])
@pytest.mark.parametrize("method", ["PUT", "GET"])
def test_backup_goes_on_after_a_minute_of_trouble(provider, method, trouble):
    provider.trouble = lambda sent: sent.method == method and provider.seconds < 60 and trouble
    destination = provider.destination()
    destination.write("file", [b"bytes"], 5)
    assert b"".join(destination.read("file")) == ANSWER and ("PUT", b"bytes") in provider.done
    assert provider.seconds >= 60


def test_error_inside_the_answer_that_completes_an_upload_is_tried_again(provider):
    answers = iter([None, None, (200, "InternalError"), None])
    provider.trouble = lambda _: next(answers)
    provider.destination().write("file", [b"bytes"], 5)
    assert [method for method, _ in provider.done] == ["POST", "PUT", "POST"]


@pytest.mark.parametrize(
    ("trouble", "seconds_max"),
    [(BUSY, PATIENCE_SECONDS + 20), (AWAY, 1), ((403, "AccessDenied"), 0)],
)
def test_lasting_trouble_ends_the_backup(provider, trouble, seconds_max):
    provider.trouble = lambda _: trouble
    with pytest.raises(BackupError):
        provider.destination().prepare()
    assert provider.seconds <= seconds_max


def test_bucket_goes_into_the_host_name_if_the_provider_asks(provider):
    provider.trouble = lambda sent: (
        "//vault." not in sent.url and (403, "SecondLevelDomainForbidden")
    )
    destination = provider.destination()
    destination.prepare()
    destination.write("file", [b"bytes"], 5)
    assert provider.destination().sizes() == {}
    assert b"".join(provider.destination().read("file")) == ANSWER


@pytest.mark.parametrize(
    ("host", "parts", "gib"),
    [("s3.fr-par.scw.cloud", 1000, 2000), ("example.com", 1000, 60), ("example.com", 10_000, 2000)],
)
def test_backup_fits_into_equal_parts(host, parts, gib):
    sizes = list(islice(part_sizes(f"https://{host}", gib * GIB), parts))
    assert sizes.count(sizes[0]) * sizes[0] >= gib * GIB and max(sizes) <= 5 * GIB
