"""Objects by REST, as a browser in the admin uses them."""

import urllib.request
from urllib.parse import urlsplit

import pytest
from django.contrib.auth import get_user_model
from django.test import RequestFactory

from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes, object_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock, identity
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.core.presigned_urls import Signer, presigned_url
from rs3gw.s3.views import endpoint
from rs3gw.storage import clock_shards, selectors
from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY

KEY = "docs/größe & +.txt"


@pytest.fixture
def photos(db, monkeypatch):
    # There is no worker to ring for, and the bell's thread would keep a connection.
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    return bucket_writes.create_bucket(name="photos")


@pytest.fixture
def api(client, photos):
    client.force_login(get_user_model().objects.create_superuser("olga", password="open sesame"))
    return client


def url(path, **query):
    from urllib.parse import urlencode

    return f"/api/buckets/photos/{path}?{urlencode(query)}"


def upload(api, key=KEY, data=b"hello world", **more):
    return api.put(url("object/content", key=key), data, content_type="text/html", **more)


def test_rest_upload_creates_regular_object(api, photos):
    answer = upload(api)
    assert answer.status_code == 201
    assert answer.json()["size_bytes"] == 11
    entry = selectors.find_entry(photos, KEY)
    assert entry.headers.content_type == "text/html" and entry.headers.owner == "root"


def test_download_is_served_as_sandboxed_attachment(api):
    upload(api)
    answer = api.get(url("object/content", key=KEY))
    assert b"".join(answer.streaming_content) == b"hello world"
    assert answer["Content-Type"] == "application/octet-stream"
    assert answer["Content-Disposition"].startswith('attachment; filename="gr__e _ _.txt"')
    assert "sandbox" in answer["Content-Security-Policy"]
    assert answer["X-Content-Type-Options"] == "nosniff"


def test_range_download_returns_206(api):
    upload(api)
    answer = api.get(url("object/content", key=KEY), headers={"Range": "bytes=6-"})
    assert answer.status_code == 206
    assert b"".join(answer.streaming_content) == b"world"
    assert answer["Content-Range"] == "bytes 6-10/11"


def test_upload_with_if_none_match_does_not_overwrite(api):
    upload(api)
    answer = upload(api, data=b"other", headers={"If-None-Match": "*"})
    assert answer.status_code == 412
    assert answer.json()["code"] == "PreconditionFailed"


def test_versions_are_listed_read_and_deleted(api, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    first = upload(api, data=b"one").json()["version_id"]
    upload(api, data=b"two")
    assert api.delete(url("object", key=KEY)).status_code == 204
    assert api.get(url("object", key=KEY)).json()["is_delete_marker"] is True
    found = api.get(url("versions")).json()
    assert [v["is_delete_marker"] for v in found["versions"]] == [True, False, False]
    page = api.get(url("versions", limit=1)).json()
    assert page["is_truncated"] is True and page["next_version_marker"]
    answer = api.get(url("object/content", key=KEY, version_id=first))
    assert b"".join(answer.streaming_content) == b"one"
    assert api.delete(url("object", key=KEY, version_id=first)).status_code == 204
    assert api.get(url("object", key=KEY, version_id=first)).status_code == 404


def test_locked_version_is_not_deleted(api, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    version = upload(api).json()["version_id"]
    object_writes.set_attribute(
        bucket=photos,
        key=KEY,
        version_id=version,
        name="legal_hold",
        value=lambda _: {"hold": "ON"},
    )
    answer = api.delete(url("object", key=KEY, version_id=version))
    assert answer.status_code == 403
    assert api.get(url("object", key=KEY)).json()["lock"] == {"hold": "ON"}


def test_tags_are_replaced_within_their_limits(api):
    upload(api)
    path = url("object/tags", key=KEY)
    answer = api.put(path, {"tags": {"a": "1"}}, content_type="application/json")
    assert answer.json() == {"tags": {"a": "1"}} == api.get(path).json()
    too_many = {"tags": {str(i): "" for i in range(11)}}
    answer = api.put(path, too_many, content_type="application/json")
    assert answer.status_code == 400


@pytest.mark.parametrize("path", ["versions", "object", "object/content", "object/tags"])
def test_unauthenticated_read_returns_401(client, photos, path):
    assert client.get(url(path, key=KEY)).status_code == 401


@pytest.mark.parametrize("query", [{}, {"key": ""}, {"key": "ü" * 600}])
def test_invalid_key_returns_400(api, query):
    assert api.get(url("object", **query)).status_code == 400


def test_missing_bucket_returns_404(api):
    assert api.get("/api/buckets/none/versions/").status_code == 404


def test_presigning_requires_access_key_of_owner(api):
    answer = api.post(url("presign"), {"key": KEY}, content_type="application/json")
    assert answer.status_code == 400 and "access key" in answer.json()["message"]


def test_presigned_link_allows_signed_operation(node, s3, bucket):
    from rs3gw.common import clock

    def link(method, **query):
        return presigned_url(
            signer=Signer(ACCESS_KEY, SECRET_KEY, "us-east-1", node.url),
            method=method,
            path=f"/{bucket}/{KEY}",
            amz_date=clock.utcnow().strftime("%Y%m%dT%H%M%SZ"),
            expires_seconds=60,
            query=query,
        )

    put = urllib.request.Request(link("PUT"), method="PUT", data=b"by link")
    with urllib.request.urlopen(put, timeout=10) as answer:
        assert answer.status == 200
    disposition = 'attachment; filename="x y.txt"'
    get = link("GET", **{"response-content-disposition": disposition})
    with urllib.request.urlopen(get, timeout=10) as answer:
        assert answer.read() == b"by link"
        assert answer.headers["Content-Disposition"] == disposition


def open_link(path, **headers):
    """Open a link on the S3 port, as a browser does."""
    parts = urlsplit(path)
    raw = f"{parts.path}?{parts.query}"
    request = RequestFactory().get(raw, headers={"Host": parts.netloc, **headers}, RAW_URI=raw)
    return endpoint(request)


def test_object_opened_in_browser_is_isolated_from_admin_origin(api, photos, settings):
    key, secret = access_keys.create_access_key()
    upload(api, "../page.html", b"<script>steal()</script>")
    wish = {"key": "../page.html", "is_for_this_address": True}
    link = api.post(url("presign"), wish, content_type="application/json").json()["url"]
    answer = open_link(link)
    assert answer.status_code == 200
    assert answer["Content-Security-Policy"].startswith("sandbox ")
    assert "allow-same-origin" not in answer["Content-Security-Policy"]
    run = {"Sec-Fetch-Site": "same-origin", "Sec-Fetch-Dest": "script"}
    assert open_link(link, **run).status_code == 403
    settings.RS3GW_S3_DOMAIN = "s3.test"
    upload(api, "own.html")
    own = presigned_url(
        signer=Signer(key.access_key_id, secret, "us-east-1", "http://photos.s3.test"),
        method="GET",
        path="/own.html",
        amz_date=clock.utcnow().strftime("%Y%m%dT%H%M%SZ"),
        expires_seconds=60,
        query={},
    )
    assert open_link(own).status_code == 200
    assert "Content-Security-Policy" not in open_link(own)

    settings.RS3GW_S3_DOMAIN = ""
    access_keys.set_access_key_expiry(key, clock.utcnow())
    ended = open_link(link)
    assert ended.status_code == 403 and b"This access key has expired" in ended.content


def test_presign_api_covers_every_multipart_step(api, photos):
    access_keys.create_access_key()
    for method, more, operation in (
        ("POST", {}, "uploads="),
        ("PUT", {"upload_id": "u", "part_number": 3}, "partNumber=3&uploadId=u"),
        ("POST", {"upload_id": "u"}, "uploadId=u"),
        ("DELETE", {"upload_id": "u"}, "uploadId=u"),
    ):
        wish = {"key": KEY, "method": method, **more}
        answer = api.post(url("presign"), wish, content_type="application/json")
        assert operation in answer.json()["url"]
    # One upload is one entry in the log of what people do, however many parts it has.
    assert AuditEntry.objects.count() == 1
