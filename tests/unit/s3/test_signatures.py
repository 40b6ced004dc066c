"""The gateway accepts requests signed by botocore, unless they were altered afterwards."""

import pytest
from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from rs3gw.s3.core import signature_v4

SECRET = "a secret/with+odd=characters"
PATHS = [
    "/",
    "/photos/a.jpg",
    "/photos//two/./slashes/../and%20dots",
    "/photos/%E2%82%AC%2B%25%26~-_.",
    "/photos/a%2Bb%3Dc%2Cd%3Be%3Af%40g",
]
QUERIES = [
    "",
    "uploads",
    "prefix=a%20b&list-type=2&delimiter=%2F",
    "b=2&a=2&a=1",
    "key=%E2%82%AC%2B",
]


def signed(signer, path, query):
    """Return a request that botocore has signed."""
    request = AWSRequest(
        method="PUT",
        url=f"http://127.0.0.1:9000{path}{'?' if query else ''}{query}",
        headers={"X-Amz-Meta-Spaces": "  two   spaces  ", "Content-Type": "text/plain"},
    )
    credentials = Credentials("AKIDEXAMPLE", SECRET, token="a/session+token")
    signer(credentials, "s3", "eu-west-1").add_auth(request)
    return request


def is_recognised(request, *, path, secret=SECRET):
    """Return whether the signature of a request is the one that its secret gives."""
    headers = {name.lower(): value for name, value in request.headers.items()}
    headers.setdefault("host", "127.0.0.1:9000")
    pairs = signature_v4.parse_query(request.url.partition("?")[2])
    if "authorization" in headers:
        claim = signature_v4.parse_header_signature(headers)
    else:
        claim = signature_v4.parse_query_signature(pairs)
    canonical = signature_v4.canonical_request(
        method=request.method,
        path=signature_v4.canonical_path(path),
        query=signature_v4.canonical_query(pairs),
        headers=headers,
        signed_headers=claim.signed_headers,
        payload_hash=headers.get("x-amz-content-sha256", "UNSIGNED-PAYLOAD"),
    )
    text = signature_v4.string_to_sign(claim.amz_date, claim.scope, canonical)
    return signature_v4.signatures_match(
        signature_v4.sign(signature_v4.signing_key(secret, claim.scope), text), claim.signature
    )


@pytest.mark.parametrize("signer", [S3SigV4Auth, S3SigV4QueryAuth])
@pytest.mark.parametrize("query", QUERIES)
@pytest.mark.parametrize("path", PATHS)
def test_botocore_signature_verifies_unless_request_is_altered(signer, path, query):
    request = signed(signer, path, query)
    assert is_recognised(request, path=path)
    assert not is_recognised(request, path=path, secret="another secret")
    assert not is_recognised(request, path=path + "x")
    request.method = "DELETE"
    assert not is_recognised(request, path=path)
