"""Multipart uploads, whose parts may be sent to any node."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from django.http import HttpResponse

from replication.log import bodies, consistency, multipart_uploads
from replication.log.errors import WritesHeld
from rs3gw.common.units import parse_count
from rs3gw.s3 import encryption, quotas
from rs3gw.s3.body import CHECKSUM_HEADERS, read_document, receive
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.ranges import parse_part_range
from rs3gw.s3.objects.copy import describe_source, source_entry
from rs3gw.s3.objects.core import part_checksums
from rs3gw.s3.objects.headers import describe_version, new_headers
from rs3gw.s3.objects.listing import NUMBER_MAX, encoding_of, groups_xml, number, page_xml
from rs3gw.s3.objects.put import write_condition
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import Answer, iso, owner_xml, xml_answer
from rs3gw.storage import blobs, uploads
from rs3gw.storage.core import listing
from rs3gw.storage.core.objects import PartInfo
from rs3gw.storage.errors import NoSuchUpload
from rs3gw.storage.models import Bucket, MultipartUpload
from rs3gw.storage.uploads import PART_NUMBER_MAX

PAGE_MAX = 1000
# Enough for 10,000 parts with the longest checksum.
COMPLETE_BYTES_MAX = 8 * 2**20
GROUP_END = chr(listing.CODE_POINT_MAX) * 4


def _upload_of(request: S3Request) -> MultipartUpload:
    upload_id = request.query.get("uploadId", "")
    return multipart_uploads.find_upload(request.bucket, request.target.key, upload_id)


def create(request: S3Request) -> HttpResponse:
    bucket = request.bucket
    if bucket.writes_held_for:
        raise WritesHeld(bucket.writes_held_for)
    algorithm, kind = part_checksums.wanted(request.headers)
    sealing = encryption.begin(request.headers, bucket)
    quotas.check(bucket, request.target.key, 0, is_part=True)
    upload = uploads.create_upload(
        bucket=bucket,
        new=uploads.NewUpload(
            key=request.target.key,
            headers=new_headers(request, sealing),
            owner=request.caller.owner or bucket.owner,
            checksum_algorithm=algorithm,
            checksum_type=kind,
        ),
    )
    body = xml.document(
        "InitiateMultipartUploadResult",
        xml.tag("Bucket", bucket.name),
        xml.tag("Key", upload.key),
        xml.tag("UploadId", upload.upload_id),
    )
    response = xml_answer(body)
    encryption.describe(response, sealing.description)
    if algorithm:
        response["x-amz-checksum-algorithm"] = algorithm.upper()
        response["x-amz-checksum-type"] = kind
    return response


def _owner(upload: MultipartUpload) -> str:
    """Return the owner of the future object, who may differ from the upload's initiator."""
    return str(upload.headers.get("owner") or upload.owner)


def _part_number(request: S3Request) -> int:
    number = parse_count(request.query.get("partNumber", ""))
    if number is None or not 1 <= number <= PART_NUMBER_MAX:
        raise S3Error(
            "InvalidArgument", "Part number must be an integer between 1 and 10000, inclusive"
        )
    return number


def put_part(request: S3Request) -> HttpResponse:
    number_ = _part_number(request)
    upload = _upload_of(request)
    quotas.check_request(request)
    algorithm = upload.checksum_algorithm
    part_checksums.check_declared(request.headers, algorithm)
    sealed = upload.headers.get("encryption", {})
    key = encryption.part_key(sealed, request.headers)
    body = receive(request, key=key, algorithm=algorithm)
    part = uploads.put_part(upload=upload, number=number_, body=body)
    response = Answer()
    response["ETag"] = f'"{part.etag}"'
    encryption.describe(response, sealed)
    for name, value in part.checksums.items():
        response[f"x-amz-checksum-{name}"] = value
    return response


def copy_part(request: S3Request) -> HttpResponse:
    number_ = _part_number(request)
    upload = _upload_of(request)
    source_bucket, source = source_entry(request)
    header = request.headers.get("x-amz-copy-source-range")
    span = None if header is None else parse_part_range(header, source.size_bytes)
    start, length = span or (0, source.size_bytes)
    algorithms = [upload.checksum_algorithm] if upload.checksum_algorithm else []
    source_key = encryption.data_key(
        source.headers.encryption, request.headers, encryption.COPY_SOURCE_CUSTOMER
    )
    sealed = upload.headers.get("encryption", {})
    key = encryption.part_key(sealed, request.headers)
    chunks = bodies.open_body(source, start, length, key=source_key)
    body = blobs.stage(chunks, algorithms=algorithms, key=key)
    part = uploads.put_part(upload=upload, number=number_, body=body)
    response = xml_answer(
        xml.document(
            "CopyPartResult",
            xml.tag("LastModified", iso(part.uploaded_at)),
            xml.tag("ETag", f'"{part.etag}"'),
            *(xml.tag(f"Checksum{name.upper()}", value) for name, value in part.checksums.items()),
        )
    )
    describe_source(response, source_bucket, source)
    encryption.describe(response, sealed)
    return response


def _of_document(request: S3Request) -> S3Request:
    """Return the request without the checksums of the object, which are not those of the XML."""
    foreign = {*CHECKSUM_HEADERS, "x-amz-sdk-checksum-algorithm"}
    kept = {name: text for name, text in request.headers.items() if name not in foreign}
    return replace(request, headers=kept)


def complete(request: S3Request) -> HttpResponse:
    """Complete an upload; a repeated request gets the same answer again."""
    document = read_document(_of_document(request), bytes_max=COMPLETE_BYTES_MAX)
    named = xml.parse_complete(document)
    try:
        upload = _upload_of(request)
        result = _complete(request, upload, named)
    except NoSuchUpload:
        before = multipart_uploads.completed_before(
            bucket=request.bucket,
            key=request.target.key,
            upload_id=request.query.get("uploadId", ""),
            parts=[(part.number, part.etag) for part in named],
        )
        if before is None:
            raise
        result = before
    response = xml_answer(_completed_xml(request, result))
    describe_version(response, request.bucket, result["version_id"])
    encryption.describe(response, result["encryption"])
    return response


def _complete(
    request: S3Request, upload: MultipartUpload, named: list[xml.NamedPart]
) -> Mapping[str, Any]:
    def checksums(parts: tuple[PartInfo, ...]) -> tuple[Mapping[str, str], str]:
        part_checksums.check_size(request.headers, parts)
        quotas.check(request.bucket, request.target.key, sum(part.size_bytes for part in parts))
        part_checksums.check_parts(upload.checksum_algorithm, parts, [p.checksums for p in named])
        return part_checksums.of_whole(
            upload.checksum_algorithm, upload.checksum_type, parts, request.headers
        )

    # Like S3, which needs the key to read the checksums of the parts.
    encryption.check_upload_key(
        upload.headers.get("encryption", {}),
        request.headers,
        is_needed=bool(upload.checksum_algorithm),
    )
    consistency.preflight(upload.bucket)
    entry = multipart_uploads.complete_upload(
        upload=upload,
        completion=multipart_uploads.Completion(
            parts=[(part.number, part.etag) for part in named],
            checksums=checksums,
            condition=write_condition(request),
        ),
    )
    return {
        "etag": entry.etag,
        "version_id": entry.version_id,
        "checksums": entry.checksums,
        "checksum_type": entry.checksum_type,
        "encryption": entry.headers.encryption,
    }


def _completed_xml(request: S3Request, result: Mapping[str, Any]) -> bytes:
    target = request.target
    checksums = [xml.tag(f"Checksum{n.upper()}", value) for n, value in result["checksums"].items()]
    if checksums:
        checksums.append(xml.tag("ChecksumType", result["checksum_type"]))
    return xml.document(
        "CompleteMultipartUploadResult",
        xml.tag("Location", request.url_of(target.key)),
        xml.tag("Bucket", target.bucket),
        xml.tag("Key", target.key),
        xml.tag("ETag", f'"{result["etag"]}"'),
        *checksums,
    )


def abort(request: S3Request) -> HttpResponse:
    multipart_uploads.abort_upload(upload=_upload_of(request))
    return Answer(status=204)


def list_parts(request: S3Request) -> HttpResponse:
    """List the parts that all nodes have received."""
    upload = _upload_of(request)
    sealed = upload.headers.get("encryption", {})
    encryption.check_upload_key(sealed, request.headers, is_needed=False)
    limit = number(request, "max-parts", PAGE_MAX, PAGE_MAX)
    after = number(request, "part-number-marker", 0, NUMBER_MAX)
    gathered = multipart_uploads.gather_parts(upload.upload_id)
    if gathered.ended is not None:
        raise NoSuchUpload
    behind = [gathered.parts[n] for n in sorted(gathered.parts) if n > after]
    shown = behind[:limit]
    algorithm = upload.checksum_algorithm
    body = xml.document(
        "ListPartsResult",
        xml.tag("Bucket", request.target.bucket),
        xml.tag("Key", upload.key),
        xml.tag("UploadId", upload.upload_id),
        owner_xml(upload.owner, "Initiator"),
        owner_xml(_owner(upload)),
        xml.tag("StorageClass", upload.headers.get("storage_class", "STANDARD")),
        xml.tag("PartNumberMarker", after),
        xml.tag("NextPartNumberMarker", shown[-1].number if shown else after),
        xml.tag("MaxParts", limit),
        # Never true for an empty page, or clients would ask for it forever.
        xml.tag("IsTruncated", str(0 < limit < len(behind)).lower()),
        xml.tag("ChecksumAlgorithm", algorithm.upper()) if algorithm else "",
        xml.tag("ChecksumType", upload.checksum_type) if algorithm else "",
        *(_part(part, iso(gathered.uploaded_at[part.number])) for part in shown),
    )
    return xml_answer(body)


def _part(part: PartInfo, uploaded_at: str) -> str:
    checksums = "".join(xml.tag(f"Checksum{n.upper()}", v) for n, v in part.checksums.items())
    return (
        f"<Part>{xml.tag('PartNumber', part.number)}{xml.tag('LastModified', uploaded_at)}"
        f"<ETag>&quot;{part.etag}&quot;</ETag>{xml.tag('Size', part.size_bytes)}{checksums}</Part>"
    )


def list_uploads(request: S3Request) -> HttpResponse:
    bucket = request.bucket
    query = request.query
    encoding = encoding_of(request)
    limit = number(request, "max-uploads", PAGE_MAX, PAGE_MAX)
    prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
    key_marker = query.get("key-marker", "")
    page: listing.Page[MultipartUpload] = listing.Page(keys_max=limit)
    id_marker = query.get("upload-id-marker", "") if key_marker else ""
    _fill(bucket, page, prefix, delimiter, key_marker, id_marker)
    last = page.entries[-1] if page.entries else None
    more = ""
    if page.is_truncated:
        more = f"<NextKeyMarker>{xml.key_text(page.next_start_after, encoding)}</NextKeyMarker>"
        is_key = last is not None and last.key == page.next_start_after
        more += xml.tag("NextUploadIdMarker", last.upload_id if is_key and last else "")
    body = xml.document(
        "ListMultipartUploadsResult",
        xml.tag("Bucket", bucket.name),
        f"<KeyMarker>{xml.key_text(key_marker, encoding)}</KeyMarker>",
        xml.tag("UploadIdMarker", id_marker),
        more,
        f"<Prefix>{xml.key_text(prefix, encoding)}</Prefix>",
        page_xml(request, "MaxUploads", limit, is_truncated=page.is_truncated),
        *(_upload(upload, encoding) for upload in page.entries),
        groups_xml(page.common_prefixes, encoding),
    )
    return xml_answer(body)


def _fill(
    bucket: Bucket,
    page: listing.Page[MultipartUpload],
    prefix: str,
    delimiter: str,
    key_marker: str,
    id_marker: str,
) -> None:
    """Fill a page with uploads and common prefixes, after a marker."""
    seen_group = listing.common_prefix(key_marker, prefix, delimiter) if key_marker else None
    while page.keys_max > 0:
        found = multipart_uploads.gather_uploads(
            bucket, prefix=prefix, key_marker=key_marker, id_marker=id_marker, limit=PAGE_MAX
        )
        for upload in found[:PAGE_MAX]:
            group = listing.common_prefix(upload.key, prefix, delimiter)
            if group is None:
                if not page.add_entry(upload.key, upload):
                    return
            elif group != seen_group:
                if not page.add_group(group):
                    return
                seen_group = group
        if len(found) <= PAGE_MAX:
            return
        key_marker, id_marker = found[PAGE_MAX - 1].key, found[PAGE_MAX - 1].upload_id
        if seen_group is not None and key_marker.startswith(seen_group):
            # Continue behind all keys with this prefix.
            key_marker, id_marker = seen_group + GROUP_END, ""


def _upload(upload: MultipartUpload, encoding: str) -> str:
    algorithm = upload.checksum_algorithm
    checksum = ""
    if algorithm:
        checksum = xml.tag("ChecksumAlgorithm", algorithm.upper())
        checksum += xml.tag("ChecksumType", upload.checksum_type)
    storage_class = upload.headers.get("storage_class", "STANDARD")
    return (
        f"<Upload><Key>{xml.key_text(upload.key, encoding)}</Key>"
        f"{xml.tag('UploadId', upload.upload_id)}{owner_xml(upload.owner, 'Initiator')}"
        f"{owner_xml(_owner(upload))}{xml.tag('StorageClass', storage_class)}"
        f"{xml.tag('Initiated', iso(upload.initiated_at))}{checksum}</Upload>"
    )
