"""Random operations on objects. Each function takes a `Session` and performs one operation."""

import base64
from urllib.parse import quote

from tests.integration.importing.minio.oracle import drawn_values
from tests.integration.importing.minio.oracle.drawn_values import (
    ENCRYPTION,
    MIB,
    SSE_KMS,
    SSE_S3,
    checksum_header,
)
from tests.integration.importing.minio.oracle.minio_session import BUCKETS, LOCKED

WITH_CONTEXT = "with-context/"


def put(session):
    rng, (bucket, key) = session.rng, _any_place(session)
    data_shards = session.layout.drive_count - session.layout.parity
    size = 0 if key.endswith("/") else drawn_values.draw_size(rng, data_shards)
    body = drawn_values.draw_body(rng, size)
    headers = drawn_values.draw_headers(rng, has_locks=bucket == LOCKED)
    if name := drawn_values.draw_checksum_name(rng):
        headers |= checksum_header(name, body)
    if bucket == LOCKED or rng.random() < 0.5:
        headers |= checksum_header("", body)
    session.send("PUT", bucket, key, headers=headers, body=body)


def put_with_encryption_context(session):
    """Write an object with SSE-KMS and a context, and perhaps a copy of it with SSE-S3.

    No other step uses these keys. MinIO leaves the context on every copy, and can then no longer
    read the copy unless it has SSE-S3.
    """
    rng, bucket = session.rng, session.rng.choice(BUCKETS)
    body, context = rng.randbytes(rng.randrange(99_999)), '{"project":"<ä>"}'.encode()
    headers = SSE_KMS | {f"{ENCRYPTION}-context": base64.b64encode(context).decode()}
    key = f"{WITH_CONTEXT}original"
    session.send("PUT", bucket, key, headers=headers | checksum_header("", body), body=body)
    if rng.random() < 0.5:
        headers = _source_header(bucket, key, {}) | SSE_S3
        session.send("PUT", bucket, f"{WITH_CONTEXT}copy", headers=headers)


def copy_onto_itself(session):
    """Change the metadata of an object, or its encryption, in the only way that S3 has."""
    rng, (bucket, key, query) = session.rng, _written_version(session)
    headers = _source_header(bucket, key, query) | drawn_values.draw_metadata(rng)
    headers["x-amz-metadata-directive"] = "REPLACE"
    if rng.random() < 0.15:
        headers |= drawn_values.draw_encryption(rng)
    session.send("PUT", bucket, key, headers=headers)


def copy_to_another_key(session):
    rng, source = session.rng, _source_header(*_written_version(session))
    bucket, key = _any_place(session, may_be_folder=False)
    if rng.random() < 0.5:
        source |= drawn_values.draw_headers(rng, has_locks=bucket == LOCKED)
        source |= dict.fromkeys(("x-amz-metadata-directive", "x-amz-tagging-directive"), "REPLACE")
    session.send("PUT", bucket, key, headers=source)


def upload_in_parts(session):
    """Upload parts of unequal sizes with gaps in their numbers, and usually complete the upload."""
    rng, (bucket, key) = session.rng, _any_place(session, may_be_folder=False)
    headers = drawn_values.draw_headers(rng, has_locks=bucket == LOCKED)
    if checksum_name := drawn_values.draw_checksum_name(rng):
        headers["x-amz-checksum-algorithm"] = checksum_name.upper()
    created = session.send("POST", bucket, key, {"uploads": ""}, headers)
    if not created.is_ok:
        return
    upload = {"uploadId": created.xml().findtext("UploadId")}
    count = rng.choice([1, 1, 1, 2, 2, 3])
    numbers = sorted(rng.sample(range(1, 10), count)) if rng.random() < 0.3 else range(1, count + 1)
    parts = ""
    for number in numbers:
        query, is_last = upload | {"partNumber": number}, number == numbers[-1]
        if is_last and not checksum_name and rng.random() < 0.4:
            fields = _copy_part(session, bucket, key, query)
        else:
            size = drawn_values.draw_size(rng, 2) % MIB + 5 * MIB * (not is_last)
            fields = _upload_part(session, (bucket, key, query), size, checksum_name)
        parts += f"<Part><PartNumber>{number}</PartNumber>{fields}</Part>" if fields else ""
    if rng.random() < 0.9:
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        session.send("POST", bucket, key, upload, body=body.encode())


def _upload_part(session, place, size, checksum_name):
    body = drawn_values.draw_body(session.rng, size)
    headers = checksum_header(checksum_name, body)
    response = session.send("PUT", *place, headers, body)
    if not response.is_ok:
        return ""
    tag, [value] = f"Checksum{checksum_name.upper()}", headers.values()
    checksum = f"<{tag}>{value}</{tag}>" if checksum_name else ""
    return f"<ETag>{response.headers['etag']}</ETag>{checksum}"


def _copy_part(session, bucket, key, query):
    headers = _source_header(*_written_version(session))
    if session.rng.random() < 0.3:
        headers["x-amz-copy-source-range"] = "bytes=1-2"
    response = session.send("PUT", bucket, key, query, headers)
    return f"<ETag>{response.xml().findtext('ETag')}</ETag>" if response.is_ok else ""


def delete(session):
    bucket, key, _ = _written_version(session)
    session.send("DELETE", bucket, key)


def delete_version(session):
    bucket, key, query = _written_version(session)
    query = query or {"versionId": "null"}
    headers = {"x-amz-bypass-governance-retention": "true"} if bucket == LOCKED else {}
    if session.send("DELETE", bucket, key, query, headers).is_ok:
        session.removed.add((bucket, key, query["versionId"]))


def change_tags(session):
    bucket, key, query = _written_version(session)
    if session.rng.random() < 0.25:
        session.send("DELETE", bucket, key, query | {"tagging": ""})
    else:
        document = tagging_document(drawn_values.draw_tags(session.rng))
        session.put_document(bucket, key, query | {"tagging": ""}, document)


def change_retention(session):
    """Set a retention, or try to remove it."""
    bucket, key, query = _written_version(session, LOCKED)
    mode, until = drawn_values.draw_retention(session.rng)
    fields = f"<Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate>"
    document = f"<Retention>{fields * (session.rng.random() < 0.8)}</Retention>"
    headers = {"x-amz-bypass-governance-retention": "true"}
    session.put_document(bucket, key, query | {"retention": ""}, document, headers)


def change_legal_hold(session):
    bucket, key, query = _written_version(session, LOCKED)
    document = f"<LegalHold><Status>{session.rng.choice(['ON', 'OFF'])}</Status></LegalHold>"
    session.put_document(bucket, key, query | {"legal-hold": ""}, document)


def tagging_document(tags):
    pairs = (f"<Tag><Key>{name}</Key><Value>{value}</Value></Tag>" for name, value in tags.items())
    return f"<Tagging><TagSet>{''.join(pairs)}</TagSet></Tagging>"


def _any_place(session, *, may_be_folder=True):
    keys = [key for key in session.keys if may_be_folder or not key.endswith("/")]
    return session.rng.choice(BUCKETS), session.rng.choice(keys)


def _written_version(session, only_bucket=None):
    """Return a bucket, a key that was written there, and a query that may name a version."""
    rng = session.rng
    places = [
        (bucket, key)
        for bucket, key in session.versions
        if only_bucket in (None, bucket) and not key.startswith(WITH_CONTEXT)
    ]
    bucket, key = rng.choice(places or [(only_bucket or BUCKETS[0], session.keys[0])])
    known = session.versions.get((bucket, key), [])
    present = [one for one in known if (bucket, key, one) not in session.removed]
    return bucket, key, {"versionId": rng.choice(present)} if present and rng.random() < 0.6 else {}


def _source_header(bucket, key, query):
    version = f"?versionId={query['versionId']}" if query else ""
    return {"x-amz-copy-source": quote(f"/{bucket}/{key}") + version}
