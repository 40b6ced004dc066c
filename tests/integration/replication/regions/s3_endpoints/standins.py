"""Small S3 servers that behave as providers document it, each from one description.

They keep everything in memory and check no signature. What differs between providers is in
`Provider`; what goes wrong on the way is switched on by the test that wants it.
"""

import base64
import hashlib
import re
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from botocore import xform_name

KIB, MIB = 1024, 2**20
ENCRYPTION = "x-amz-server-side-encryption"
NAMESPACE = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'


@dataclass(frozen=True, kw_only=True)
class Provider:
    """How a provider differs from Amazon S3 in us-east-1.

    Attributes:
        refused_headers: Beginnings of header names that it answers with an error.
        refusal: That error: status, code, and a message with the header's name.
        has_tagging: Whether it knows the requests that read and write tags.
        has_versioning: Whether it knows the requests about versions.
        metadata_bytes_max: Most bytes of metadata names and values.
        has_equal_parts: Whether all parts but the last must have one size.
        location: Where buckets must be said to lie when they are made; "" for nowhere.
        has_capital_names: Whether metadata names come back as `Some-Name`.
        encrypts: What its answers call the encryption; entity tags are no MD5 with `aws:kms`.
        ignores_encryption: The requests in which it ignores a wish for encryption.
        parts_max: The highest part number.
        part_bytes: The least size of all parts but the last, and the largest of any body.
        has_part_tags: Whether an object in parts has the MD5 of their MD5s as its tag.
        has_odd_part_tags: Whether parts have entity tags that are no MD5, unlike whole objects.
        checks_md5: Whether it compares bodies with the hash that comes with them.
    """

    refused_headers: tuple[str, ...] = ()
    refusal: tuple[int, str, str] = (501, "NotImplemented", "Header '{}' is not implemented")
    has_tagging: bool = True
    has_versioning: bool = True
    metadata_bytes_max: int = 2 * KIB
    has_equal_parts: bool = False
    location: str = ""
    has_capital_names: bool = False
    encrypts: str = ""
    ignores_encryption: tuple[str, ...] = ()
    parts_max: int = 10_000
    part_bytes: tuple[int, int] = (5 * MIB, 5 * 2**30)
    has_part_tags: bool = True
    has_odd_part_tags: bool = False
    checks_md5: bool = True


AMAZON = Provider()
AMAZON_KMS = Provider(encrypts="aws:kms")
PROVIDERS = {
    "amazon": AMAZON,
    "amazon with KMS": AMAZON_KMS,
    "amazon in Frankfurt": Provider(location="eu-central-1"),
    "R2": Provider(
        refused_headers=("x-amz-tagging", "x-amz-server-side-encryption"),
        has_tagging=False,
        has_versioning=False,
        metadata_bytes_max=8 * KIB,
        has_equal_parts=True,
    ),
    "B2": Provider(
        refused_headers=("x-amz-tagging", "x-amz-checksum-", "x-amz-sdk-checksum-algorithm"),
        refusal=(400, "InvalidArgument", "Unsupported header '{}' received for this API call."),
        has_tagging=False,
    ),
    "Wasabi": Provider(location="eu-central-2"),
    "GCS": Provider(
        refused_headers=("x-amz-tagging",),
        refusal=(400, "InvalidArgument", "Invalid argument: {}"),
        has_tagging=False,
        metadata_bytes_max=8 * KIB,
        has_part_tags=False,
    ),
    "Ceph": Provider(has_capital_names=True, metadata_bytes_max=16 * KIB),
}


class Refused(Exception):
    """A request is answered with an error."""

    def __init__(self, status: int, code: str, message: str = "") -> None:
        super().__init__(code)
        self.status, self.code, self.message = status, code, message


@dataclass(kw_only=True)
class Stored:
    """A version of an object."""

    body: bytes
    etag: str
    headers: Mapping[str, str]
    tags: Mapping[str, str] = field(default_factory=dict)
    sha256: str = ""
    first_part_bytes: int = 0
    version_id: str = "null"
    is_marker: bool = False
    modified: datetime = field(default_factory=lambda: datetime.now(UTC))


@dataclass(kw_only=True)
class Upload:
    """An upload in parts that is under way: {number: (bytes, entity tag)}."""

    bucket: str
    key: str
    headers: Mapping[str, str]
    tags: Mapping[str, str]
    parts: dict[int, tuple[bytes, str]] = field(default_factory=dict)


class StandIn:
    """An S3 server on loopback.

    Attributes:
        asked: Names of the operations that were asked for, as the library calls them.
        locked: Buckets with a default retention.
        denied: Operations that the access key may not use.
        received_bytes: Of bodies.
        damage: Changes what is stored of a body, by its key; None for nothing.
        garbled: Keys whose next answer has another first byte.
        lost_answers: Operations whose next answer is not sent, though they are done.
    """

    def __init__(self, provider: Provider) -> None:
        self.provider = provider
        self.buckets: dict[str, dict[str, list[Stored]]] = {}
        self.versioned: set[str] = set()
        self.locked: set[str] = set()
        self.denied: set[str] = set()
        self.uploads: dict[str, Upload] = {}
        self.asked: list[str] = []
        self.received_bytes = 0
        self.damage: Callable[[str, bytes], bytes] | None = None
        self.garbled: list[str] = []
        self.lost_answers: list[str] = []
        self._count = 0
        self.lock = threading.RLock()
        stand_in = self

        class Handler(_Handler):
            server_side = stand_in

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,))
        self._thread.start()

    def close(self) -> None:
        """Stop answering."""
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()

    def count(self) -> int:
        """Return another number each time."""
        self._count += 1
        return self._count

    def newest(self, bucket: str, key: str) -> Stored | None:
        """Return what a key shows."""
        versions = self.buckets.get(bucket, {}).get(key, [])
        return None if not versions or versions[-1].is_marker else versions[-1]

    def keys(self, bucket: str) -> list[str]:
        """Return the keys of a bucket that show something."""
        return sorted(key for key in self.buckets.get(bucket, {}) if self.newest(bucket, key))

    def tag_of(self, body: bytes) -> str:
        """Return the entity tag of a body or part."""
        if self.provider.encrypts == "aws:kms":
            return hashlib.md5(b"%d sealed" % self.count() + body[:9]).hexdigest()
        return hashlib.md5(body).hexdigest()

    def store(self, bucket: str, key: str, made: Stored) -> Stored:
        """Keep a new version of an object."""
        versions = self.buckets[bucket].setdefault(key, [])
        if bucket in self.versioned:
            made.version_id = f"v{self.count()}"
        else:
            versions.clear()
        versions.append(made)
        return made


class _Handler(BaseHTTPRequestHandler):
    """Answers the requests of one connection."""

    protocol_version = "HTTP/1.1"
    server_side: StandIn

    def log_message(self, *_: object) -> None:
        """Say nothing."""

    def _answer(self) -> None:
        url = urlsplit(self.path)
        self.query = dict(parse_qsl(url.query, keep_blank_values=True))
        bucket, _, key = unquote(url.path).lstrip("/").partition("/")
        self.body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        operation = self._operation(bucket, key)
        here = self.server_side
        with here.lock:
            here.asked.append(operation)
            here.received_bytes += len(self.body) if operation in BODIES else 0
            try:
                self._check_headers(operation)
                self._check_access(operation, bucket)
                if key and bucket not in here.buckets:
                    raise Refused(404, "NoSuchBucket")
                status, headers, body = getattr(self, f"on_{xform_name(operation)}")(bucket, key)
            except Refused as refused:
                status, headers = refused.status, {"Content-Type": "application/xml"}
                text = f"<Code>{refused.code}</Code><Message>{escape(refused.message)}</Message>"
                body = f"<Error>{text}</Error>".encode()
            if operation in here.lost_answers and status < 300:
                here.lost_answers.remove(operation)
                self.close_connection = True
                return
        self.send_response(status)
        for name, text in headers.items():
            self.send_header(name, text)
        self.send_header("Content-Length", headers.get("X-Length") or str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = _answer  # noqa: N815

    def _operation(self, bucket: str, key: str) -> str:
        sub = next((name for name in SUB_RESOURCES if name in self.query), "")
        if "uploadId" in self.query:
            return {"PUT": "UploadPart", "GET": "ListParts", "POST": "CompleteMultipartUpload"}.get(
                self.command, "AbortMultipartUpload"
            )
        verb = {"GET": "Get", "PUT": "Put", "POST": "Post", "DELETE": "Delete", "HEAD": "Head"}
        name = SUB_RESOURCES.get(sub, "")
        if (name, self.command) in OTHER_NAMES:
            return OTHER_NAMES[name, self.command]
        if name:
            return f"{verb[self.command]}{'Object' if key else 'Bucket'}{name}"
        if key:
            return f"{verb[self.command]}Object"
        if not bucket:
            return "ListBuckets"
        return {"PUT": "CreateBucket", "GET": "ListObjectsV2"}.get(
            self.command, f"{verb[self.command]}Bucket"
        )

    def __getattr__(self, name: str) -> object:
        if not name.startswith("on_"):
            raise AttributeError(name)
        raise Refused(501, "NotImplemented", f"{name[3:]} is not implemented")

    def _check_headers(self, operation: str) -> None:
        provider = self.server_side.provider
        status, code, message = provider.refusal
        for name in self.headers:
            if name.lower().startswith(provider.refused_headers or ("\n",)):
                raise Refused(status, code, message.format(name.lower()))
        is_tagging = "Tagging" in operation and not provider.has_tagging
        is_versions = "Version" in operation and not provider.has_versioning
        if is_tagging or is_versions:
            raise Refused(status, code, f"{operation} is not implemented")

    def _check_access(self, operation: str, bucket: str) -> None:
        if operation in self.server_side.denied:
            raise Refused(403, "AccessDenied")
        has_checksum = "Content-MD5" in self.headers or "x-amz-checksum-sha256" in self.headers
        if bucket in self.server_side.locked and operation in BODIES and not has_checksum:
            raise Refused(400, "InvalidRequest", "A checksum is required with Object Lock")

    def _metadata(self) -> dict[str, str]:
        provider = self.server_side.provider
        wanted = ("x-amz-meta-", "content-", "cache-control", "expires", "x-amz-storage-class")
        found = {name.lower(): text for name, text in self.headers.items()}
        kept = {
            name: text
            for name, text in found.items()
            if name.startswith(wanted) and name not in ("content-length", "content-md5")
        }
        operation = "CreateMultipartUpload" if "uploads" in self.query else "PutObject"
        if ENCRYPTION in found and operation not in provider.ignores_encryption:
            kept[ENCRYPTION] = provider.encrypts or found[ENCRYPTION]
        own = {name[11:]: text for name, text in kept.items() if name.startswith("x-amz-meta-")}
        size_bytes = sum(len(name) + len(text) for name, text in own.items())
        if size_bytes > provider.metadata_bytes_max:
            raise Refused(400, "MetadataTooLarge", "Your metadata headers are too large")
        return kept

    def _tags(self) -> dict[str, str]:
        return dict(parse_qsl(self.headers.get("x-amz-tagging") or ""))

    def _received(self, key: str) -> tuple[bytes, dict[str, str]]:
        """Return what is stored of a body, and the headers that confirm it."""
        here = self.server_side
        if len(self.body) > here.provider.part_bytes[1]:
            raise Refused(400, "EntityTooLarge")
        wanted = self.headers.get("Content-MD5")
        if here.provider.checks_md5 and wanted:
            found = base64.b64encode(hashlib.md5(self.body).digest()).decode()
            if found != wanted:
                raise Refused(400, "BadDigest")
        body = here.damage(key, self.body) if here.damage else self.body
        answer = {"x-amz-server-side-encryption": here.provider.encrypts}
        if self.headers.get("x-amz-checksum-sha256"):
            digest = hashlib.sha256(body).digest()
            answer["x-amz-checksum-sha256"] = base64.b64encode(digest).decode()
        return body, {name: text for name, text in answer.items() if text}

    def on_put_object(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        headers, here = self._metadata(), self.server_side
        body, answer = self._received(key)
        tag = here.tag_of(body)
        made = here.store(
            bucket,
            key,
            Stored(
                body=body,
                etag=tag,
                headers=headers,
                tags=self._tags(),
                sha256=answer.get("x-amz-checksum-sha256", ""),
            ),
        )
        answer |= _encryption_of(headers)
        return 200, {**answer, "ETag": f'"{tag}"', **_version_of(made)}, b""

    def _found(self, bucket: str, key: str) -> Stored:
        versions = self.server_side.buckets[bucket].get(key, [])
        wanted = self.query.get("versionId")
        found = [one for one in versions if wanted in (None, one.version_id)]
        if not found or found[-1].is_marker:
            raise Refused(404, "NoSuchKey")
        return found[-1]

    def on_head_object(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        status, headers, body = self.on_get_object(bucket, key)
        return status, {**headers, "X-Length": str(len(body))}, b""

    def on_get_object(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        found, provider = self._found(bucket, key), self.server_side.provider
        headers = {
            name.title() if provider.has_capital_names else name: text
            for name, text in found.headers.items()
        }
        headers |= {"ETag": f'"{found.etag}"', "Last-Modified": format_datetime(found.modified)}
        headers |= _version_of(found)
        if found.tags:
            headers["x-amz-tagging-count"] = str(len(found.tags))
        if provider.encrypts:
            headers["x-amz-server-side-encryption"] = provider.encrypts
        if self.headers.get("x-amz-checksum-mode") and found.sha256:
            headers["x-amz-checksum-sha256"] = found.sha256
        span = re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range") or "")
        if self.query.get("partNumber") == "1" and found.first_part_bytes:
            return 206, headers, found.body[: found.first_part_bytes]
        if span is None:
            return 200, headers, found.body
        first, last = int(span[1]), min(int(span[2]), len(found.body) - 1)
        headers["Content-Range"] = f"bytes {first}-{last}/{len(found.body)}"
        body = found.body[first : last + 1]
        if key in self.server_side.garbled:
            self.server_side.garbled.remove(key)
            body = bytes([body[0] ^ 1]) + body[1:]
        return 206, headers, body

    def on_delete_object(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        here = self.server_side
        versions = here.buckets[bucket].get(key, [])
        if "versionId" in self.query:
            objects = {one.version_id for one in versions if not one.is_marker}
            if bucket in here.locked and self.query["versionId"] in objects:
                raise Refused(403, "AccessDenied")
            versions[:] = [one for one in versions if one.version_id != self.query["versionId"]]
        elif bucket in here.versioned:
            here.store(bucket, key, Stored(body=b"", etag="", headers={}, is_marker=True))
        else:
            versions.clear()
        return 204, {}, b""

    def on_get_object_tagging(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        tags = "".join(
            f"<Tag><Key>{escape(name)}</Key><Value>{escape(text)}</Value></Tag>"
            for name, text in self._found(bucket, key).tags.items()
        )
        return _xml(f"<Tagging {NAMESPACE}><TagSet>{tags}</TagSet></Tagging>")

    def on_put_object_tagging(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        pairs = [(tag[0].text or "", tag[1].text or "") for tag in self._elements("Tag")]
        self._found(bucket, key).tags = dict(pairs)
        return 200, {}, b""

    def on_delete_object_tagging(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        self._found(bucket, key).tags = {}
        return 204, {}, b""

    def _elements(self, name: str) -> list[ElementTree.Element]:
        if not self.body:
            return []
        return [one for one in ElementTree.fromstring(self.body).iter() if _plain(one) == name]

    def on_create_multipart_upload(
        self, bucket: str, key: str
    ) -> tuple[int, dict[str, str], bytes]:
        here, upload_id = self.server_side, f"u{self.server_side.count()}"
        here.uploads[upload_id] = Upload(
            bucket=bucket, key=key, headers=self._metadata(), tags=self._tags()
        )
        return _xml(f"<R {NAMESPACE}><UploadId>{upload_id}</UploadId></R>")

    def _upload(self, bucket: str, key: str) -> Upload:
        found = self.server_side.uploads.get(self.query["uploadId"])
        if found is None or (found.bucket, found.key) != (bucket, key):
            raise Refused(404, "NoSuchUpload", "The specified upload does not exist.")
        return found

    def on_upload_part(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        upload, parts_max = self._upload(bucket, key), self.server_side.provider.parts_max
        if int(self.query["partNumber"]) > parts_max:
            raise Refused(400, "InvalidArgument", f"Part number must be between 1 and {parts_max}")
        body, answer = self._received(key)
        answer |= _encryption_of(upload.headers)
        tag = self.server_side.tag_of(body)
        if self.server_side.provider.has_odd_part_tags:
            tag = tag[::-1]
        upload.parts[int(self.query["partNumber"])] = (body, tag)
        return 200, {**answer, "ETag": f'"{tag}"'}, b""

    def on_list_parts(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>&quot;{tag}&quot;</ETag>"
            f"<Size>{len(body)}</Size></Part>"
            for number, (body, tag) in sorted(self._upload(bucket, key).parts.items())
        )
        return _xml(f"<R {NAMESPACE}><IsTruncated>false</IsTruncated>{parts}</R>")

    def on_abort_multipart_upload(self, bucket: str, key: str) -> tuple[int, dict[str, str], bytes]:
        self._upload(bucket, key)
        del self.server_side.uploads[self.query["uploadId"]]
        return 204, {}, b""

    def on_complete_multipart_upload(
        self, bucket: str, key: str
    ) -> tuple[int, dict[str, str], bytes]:
        upload, here = self._upload(bucket, key), self.server_side
        numbers = [int(one.text or 0) for one in self._elements("PartNumber")]
        tags = [(one.text or "").strip('"') for one in self._elements("ETag")]
        parts = [upload.parts.get(number, (b"", "")) for number in numbers]
        if not parts or [tag for _, tag in parts] != tags:
            raise Refused(400, "InvalidPart", "A part was not found, or has another entity tag.")
        sizes = [len(body) for body, _ in parts]
        if any(size < here.provider.part_bytes[0] for size in sizes[:-1]):
            raise Refused(400, "EntityTooSmall")
        if here.provider.has_equal_parts and (
            len(set(sizes[:-1])) > 1 or sizes[-1] > max(sizes[:-1], default=sizes[-1])
        ):
            raise Refused(400, "InvalidPart", "All non-trailing parts must have the same length.")
        joined = hashlib.md5(b"".join(bytes.fromhex(tag) for tag in tags)).hexdigest()
        tag = f"{joined}-{len(parts)}" if here.provider.has_part_tags else f"C{joined[:12]}EAE="
        body = b"".join(body for body, _ in parts)
        made = Stored(
            body=body,
            etag=tag,
            headers=upload.headers,
            tags=upload.tags,
            first_part_bytes=sizes[0],
        )
        here.store(bucket, key, made)
        del here.uploads[self.query["uploadId"]]
        status, headers, body = _xml(f"<R {NAMESPACE}><ETag>&quot;{tag}&quot;</ETag></R>")
        if here.provider.encrypts:
            headers["x-amz-server-side-encryption"] = here.provider.encrypts
        return status, {**headers, **_version_of(made)}, body

    def on_list_multipart_uploads(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        found = "".join(
            f"<Upload><Key>{escape(one.key)}</Key><UploadId>{upload_id}</UploadId></Upload>"
            for upload_id, one in self.server_side.uploads.items()
            if one.bucket == bucket
        )
        return _xml(f"<R {NAMESPACE}>{found}</R>")

    def on_list_buckets(self, *_: str) -> tuple[int, dict[str, str], bytes]:
        names = "".join(
            f"<Bucket><Name>{name}</Name></Bucket>" for name in self.server_side.buckets
        )
        return _xml(f"<R {NAMESPACE}><Buckets>{names}</Buckets></R>")

    def on_head_bucket(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        return (200 if bucket in self.server_side.buckets else 404), {}, b""

    def on_create_bucket(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        here = self.server_side
        location = next((one.text or "" for one in self._elements("LocationConstraint")), "")
        if location != here.provider.location:
            if location:
                raise Refused(400, "InvalidLocationConstraint", "The location is not valid")
            text = "The unspecified location constraint is incompatible for this endpoint."
            raise Refused(400, "IllegalLocationConstraintException", text)
        if bucket in here.buckets:
            raise Refused(409, "BucketAlreadyOwnedByYou")
        here.buckets[bucket] = {}
        return 200, {}, b""

    def on_delete_bucket(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        if self.server_side.keys(bucket):
            raise Refused(409, "BucketNotEmpty")
        self.server_side.buckets.pop(bucket, None)
        return 204, {}, b""

    def on_get_bucket_location(self, *_: str) -> tuple[int, dict[str, str], bytes]:
        location = self.server_side.provider.location
        return _xml(f"<LocationConstraint {NAMESPACE}>{location}</LocationConstraint>")

    def on_get_bucket_versioning(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        is_on = bucket in self.server_side.versioned
        status = "<Status>Enabled</Status>" if is_on else ""
        return _xml(f"<R {NAMESPACE}>{status}</R>")

    def on_put_bucket_versioning(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        self.server_side.versioned.add(bucket)
        return 200, {}, b""

    def on_get_bucket_object_lock(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        if bucket in self.server_side.locked:
            retention = "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>9</Days></DefaultRetention>"
            return _xml(f"<R {NAMESPACE}><Rule>{retention}</Rule></R>")
        raise Refused(404, "ObjectLockConfigurationNotFoundError")

    def on_list_objects_v2(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        here = self.server_side
        if bucket not in here.buckets:
            raise Refused(404, "NoSuchBucket")
        after, prefix = self.query.get("start-after", ""), self.query.get("prefix", "")
        found = [key for key in here.keys(bucket) if key > after and key.startswith(prefix)]
        rows = "".join(_row("Contents", key, here.newest(bucket, key)) for key in found)
        return _xml(f"<R {NAMESPACE}><IsTruncated>false</IsTruncated>{rows}</R>")

    def on_list_object_versions(self, bucket: str, _: str) -> tuple[int, dict[str, str], bytes]:
        prefix = self.query.get("prefix", "")
        rows = "".join(
            _row("DeleteMarker" if one.is_marker else "Version", key, one)
            for key, versions in sorted(self.server_side.buckets[bucket].items())
            if key.startswith(prefix)
            for one in reversed(versions)
        )
        return _xml(f"<R {NAMESPACE}><IsTruncated>false</IsTruncated>{rows}</R>")


BODIES = {"PutObject", "UploadPart"}
SUB_RESOURCES = {
    "tagging": "Tagging",
    "versioning": "Versioning",
    "location": "Location",
    "object-lock": "ObjectLock",
    "versions": "Versions",
    "uploads": "Uploads",
}
OTHER_NAMES = {
    ("Versions", "GET"): "ListObjectVersions",
    ("Uploads", "GET"): "ListMultipartUploads",
    ("Uploads", "POST"): "CreateMultipartUpload",
}


def _plain(element: ElementTree.Element) -> str:
    return element.tag.rpartition("}")[2]


def _xml(text: str) -> tuple[int, dict[str, str], bytes]:
    return 200, {"Content-Type": "application/xml"}, text.encode()


def _encryption_of(headers: Mapping[str, str]) -> dict[str, str]:
    return {ENCRYPTION: headers[ENCRYPTION]} if ENCRYPTION in headers else {}


def _version_of(stored: Stored) -> dict[str, str]:
    return {} if stored.version_id == "null" else {"x-amz-version-id": stored.version_id}


def _row(name: str, key: str, stored: Stored) -> str:
    modified = stored.modified.strftime("%Y-%m-%dT%H:%M:%S.000Z")
    return (
        f"<{name}><Key>{escape(key)}</Key><LastModified>{modified}</LastModified>"
        f"<ETag>&quot;{stored.etag}&quot;</ETag><Size>{len(stored.body)}</Size>"
        f"<VersionId>{stored.version_id}</VersionId></{name}>"
    )
