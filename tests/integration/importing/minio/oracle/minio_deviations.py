"""Corrects MinIO's answers where MinIO departs from S3, whatever is on its drives.

The node follows S3 in these cases, so MinIO is no oracle for them. Each function gets the
`Recording`, the question, and copies of both answers.
"""

SEALED_ETAG_CHARS_MIN = 64


def null_version_has_no_header(recording, question, theirs, ours):
    """MinIO leaves `x-amz-version-id` out for the version `null`."""
    if ours.get("x-amz-version-id") == "null":
        theirs.setdefault("x-amz-version-id", "null")


def absent_lock_is_a_bad_request(recording, question, theirs, ours):
    """MinIO answers 400 instead of 404 for a version without a retention or a legal hold."""
    if question.request.query.keys() & {"retention", "legal-hold"} and theirs["status"] == 400:
        theirs["status"] = 404


def bucket_key_is_not_reported(recording, question, theirs, ours):
    """MinIO leaves `BucketKeyEnabled` out of a default encryption."""
    if "encryption" in question.request.query and theirs["status"] == 200:
        theirs.setdefault("Rule/BucketKeyEnabled", "false")


def prefix_of_deleted_keys_is_listed(recording, question, theirs, ours):
    """MinIO lists a common prefix although its own full listing has no key below it."""
    if theirs.get("prefixes"):
        request = question.request
        rows = recording.listed_rows(request.bucket, of_versions="versions" in request.query)
        keys = [row["Key"] for row in rows]
        theirs["prefixes"] = [
            prefix for prefix in theirs["prefixes"] if any(key.startswith(prefix) for key in keys)
        ]


def counted_part_is_refused(recording, question, theirs, ours):
    """MinIO answers 416 for a part that its entity tag counts, if it is empty or follows a gap."""
    if "partNumber" in question.request.query and theirs["status"] == 416 and ours["status"] < 300:
        theirs.clear(), ours.clear()


def empty_part_is_partial_content(recording, question, theirs, ours):
    """MinIO answers 206 for an empty first part, with a range that ends before it begins."""
    if "partNumber" in question.request.query and theirs.get("content-length") == "0":
        for answer in (theirs, ours):
            answer.pop("content-range", None)
        theirs["status"] = 200


def encrypted_folder_shows_a_sealed_etag(recording, question, theirs, ours):
    """MinIO forgets to decrypt the entity tag of a key that ends in a slash, except in listings."""
    if question.request.key.endswith("/") and len(theirs.get("etag", "")) > SEALED_ETAG_CHARS_MIN:
        theirs["etag"] = ours.get("etag")


def older_version_reports_its_expiry(recording, question, theirs, ours):
    """MinIO sends `x-amz-expiration` for noncurrent versions too, and S3 only for current ones."""
    request = question.request
    if "x-amz-expiration" in theirs and "versionId" in request.query:
        rows = recording.listed_rows(request.bucket, of_versions=True)
        current = {(row["Key"], row["VersionId"]) for row in rows if row["IsLatest"] == "true"}
        if (request.key, request.query["versionId"]) not in current:
            del theirs["x-amz-expiration"]


DEVIATIONS = (
    older_version_reports_its_expiry,
    empty_part_is_partial_content,
    encrypted_folder_shows_a_sealed_etag,
    null_version_has_no_header,
    absent_lock_is_a_bad_request,
    bucket_key_is_not_reported,
    prefix_of_deleted_keys_is_listed,
    counted_part_is_refused,
)
