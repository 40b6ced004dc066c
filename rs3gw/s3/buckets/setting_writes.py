"""Store and delete a setting of the bucket that a request names, on every node."""

import json
from collections.abc import Callable

from django.http import HttpResponse

from replication.log.writes import bucket_writes
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import S3Response


def put_setting(request: S3Request, name: str, text: str, status: int = 200) -> HttpResponse:
    bucket_writes.put_bucket_setting(
        bucket=request.bucket, name=name, value=text, author=request.caller.access_key_id
    )
    return S3Response(status=status)


def put_json_setting(request: S3Request, name: str, value: object) -> HttpResponse:
    return put_setting(request, name, json.dumps(value))


def delete_setting(name: str) -> Callable[[S3Request], HttpResponse]:
    """Return the operation that deletes a setting."""

    def delete(request: S3Request) -> HttpResponse:
        author = request.caller.access_key_id
        bucket_writes.delete_bucket_setting(bucket=request.bucket, name=name, author=author)
        return S3Response(status=204)

    return delete
