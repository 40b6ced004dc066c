"""Prepare a source bucket, run its import, and read the result."""

from replication.jobs import turns
from rs3gw.bodies import body_reads
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

PART_BYTES = 5 * 2**20


def run_import(job):
    """Work on an import until it waits for somebody or is over."""
    for _ in range(10):
        job.refresh_from_db()
        if job.state != "running" or not turns.kinds["import"].is_due(job):
            break
        turns.run_time_slice(job)
        job.refresh_from_db()
        assert job.last_error == ""
    return job


def entry_of(key):
    return selectors.find_entry(Bucket.objects.get(name="here"), key)


def read(key):
    entry = entry_of(key)
    return None if entry is None else b"".join(body_reads.open_body(entry))


def put_large(origin, key):
    """Store an object in two parts; return its bytes and its entity tag."""
    data = bytes(range(256)) * (PART_BYTES // 256) + b"the end"
    named = {"Bucket": origin.name, "Key": key}
    upload = origin.client.create_multipart_upload(**named)["UploadId"]
    parts = []
    for number, start in enumerate((0, PART_BYTES), start=1):
        piece = data[start : start + PART_BYTES]
        answer = origin.client.upload_part(**named, UploadId=upload, PartNumber=number, Body=piece)
        parts.append({"PartNumber": number, "ETag": answer["ETag"]})
    done = origin.client.complete_multipart_upload(
        **named, UploadId=upload, MultipartUpload={"Parts": parts}
    )
    return data, done["ETag"].strip('"')
