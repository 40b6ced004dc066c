"""Store an object in parts."""

from replication.log.writes import multipart_uploads
from rs3gw.storage import multipart_parts
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs


def put_in_parts(far, key, parts):
    """Upload an object here in parts: {number: bytes}."""
    new = multipart_parts.NewUpload(key=key, headers=ObjectHeaders(content_type="text/x"))
    upload = multipart_parts.create_upload(bucket=far.bucket, new=new)
    chosen = []
    for number, data in parts.items():
        part = multipart_parts.put_part(upload=upload, number=number, body=blobs.stage([data]))
        chosen.append((number, part.etag))
    completion = multipart_uploads.Completion(parts=chosen, checksums=lambda _: ({}, ""))
    return multipart_uploads.complete_upload(upload=upload, completion=completion)
