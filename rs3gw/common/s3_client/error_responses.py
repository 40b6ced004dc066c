"""Reads the error responses of S3 servers."""

from botocore.exceptions import ClientError

ABSENT_CODES = frozenset({"404", "NoSuchKey", "NotFound", "NoSuchVersion"})
NO_UPLOAD_CODES = frozenset({"NoSuchUpload", "404"})


def code_of(error: ClientError) -> str:
    """Return the S3 error code; the HTTP status as text if the response had no body."""
    return str(error.response.get("Error", {}).get("Code", ""))


def status_of(error: ClientError) -> int:
    return int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))


def is_absent(error: ClientError) -> bool:
    """Return whether an object or one of its versions does not exist."""
    return code_of(error) in ABSENT_CODES


def is_upload_missing(error: ClientError) -> bool:
    """Return whether a multipart upload is gone: it was completed or aborted."""
    return code_of(error) in NO_UPLOAD_CODES
