"""Reads the objects of a website, each as an anonymous S3 request."""

from collections.abc import Mapping

from django.http.response import HttpResponseBase

from rs3gw.s3 import authorization
from rs3gw.s3.core import name_checks
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.operation_routing import Target
from rs3gw.s3.notifications import operations as notifications
from rs3gw.s3.objects.read import get_object, head_object
from rs3gw.s3.request import S3Request
from rs3gw.storage.errors import NoSuchKey


def find(visit: S3Request, key: str, headers: Mapping[str, str]) -> S3Request:
    """Return the authorized request for an object that exists, or raise `S3Error`."""
    name_checks.check_key(key)
    request = S3Request(visit.method, visit.raw_path, "", headers, visit.environ, visit.request_id)
    request.bucket, request.operation = visit.bucket, visit.operation
    request.target = Target(visit.bucket.name, key, has_own_host=True)
    try:
        authorization.authorize(request, request.operation)
    except S3Error as error:
        # Where keys are public, a missing object is "not found" even without the right to list.
        # A hidden one gets the same response, so that nobody can tell them apart.
        if error.code == "AccessDenied" and authorization.is_key_readable(request):
            raise S3Error("NoSuchKey", NoSuchKey.default_message) from None
        raise
    request.get_entry()
    return request


def read(request: S3Request) -> HttpResponseBase:
    run = get_object if request.method == "GET" else head_object
    if request.operation in notifications.NOTIFYING_OPERATIONS and request.bucket.notification:
        return notifications.run_with_notifications(request, run)
    return run(request)
