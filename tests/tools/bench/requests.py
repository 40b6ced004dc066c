"""Signed S3 requests, made before the clock runs."""

import hashlib

from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY, signed_headers, target_of

SMALL_BYTES, LARGE_BYTES = 4096, 64 * 2**20
BUCKET = "bench"


def request(
    port,
    method,
    bucket,
    key="",
    *,
    query=(),
    body=b"",
    keys=(ACCESS_KEY, SECRET_KEY),
    length=None,
    signs_payload=False,
):
    """Return a signed request, or its beginning if `length` is more than that of the body."""
    path, text = target_of(bucket, key, query)
    payload = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest()} if signs_payload else {}
    headers = signed_headers(method, f"127.0.0.1:{port}", path, text, payload, keys=keys)
    lines = [f"{method} {path}{'?' if text else ''}{text} HTTP/1.1"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if method in ("PUT", "POST"):
        lines.append(f"Content-Length: {length or len(body)}")
    return "\r\n".join([*lines, "", ""]).encode() + body
