"""A boto3 client that calls this process's views directly, without a network."""

import io
from urllib.parse import urlsplit

import boto3
from botocore.awsrequest import AWSResponse
from botocore.config import Config
from django.test import RequestFactory

from rs3gw.s3.accounts import access_keys
from rs3gw.s3.views import endpoint
from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY


class _Raw:
    def __init__(self, data):
        self.data = data

    def stream(self, *_):
        yield self.data

    def read(self, *_):
        data, self.data = self.data, b""
        return data


def _call_endpoint(request, **_):
    """Give a signed request to the endpoint instead of a socket."""
    parts = urlsplit(request.url)
    body = request.body or b""
    body = body.encode() if isinstance(body, str) else body
    data = body if isinstance(body, bytes) else body.read()
    target = f"{parts.path}?{parts.query}"
    headers = {name: _text(value) for name, value in request.headers.items()}
    kind = headers.pop("Content-Type", "")
    made = RequestFactory().generic(
        request.method,
        target,
        data=data,
        content_type=kind,
        headers={"Host": parts.netloc, **headers},
        **{"RAW_URI": target, "wsgi.input": io.BytesIO(data), "CONTENT_TYPE": kind},
    )
    response = endpoint(made)
    sent = b"".join(response.streaming_content) if response.streaming else response.content
    return AWSResponse(request.url, response.status_code, dict(response.items()), _Raw(sent))


def _text(value):
    return value.decode() if isinstance(value, bytes) else value


def client_of_views():
    """Return a client whose requests the views of this process serve."""
    access_keys.create_access_key(access_key_id=ACCESS_KEY, secret_key=SECRET_KEY)
    return client_with(ACCESS_KEY, SECRET_KEY)


def client_with(key, secret, token=None, *, service="s3", **options):
    """Return such a client for credentials that exist."""
    config = Config(
        signature_version="s3v4" if service == "s3" else None,
        retries={"max_attempts": 1, "mode": "standard"},
        s3={"addressing_style": "path"},
        **options,
    )
    client = boto3.client(
        service,
        endpoint_url="http://node.test",
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        aws_session_token=token,
        region_name="us-east-1",
        config=config,
    )
    client.meta.events.register("before-send", _call_endpoint)
    return client
