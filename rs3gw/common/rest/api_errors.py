"""Errors of the REST API: a status, and `code`, `message` and, for invalid fields, `fields`."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from rest_framework import exceptions
from rest_framework.response import Response
from rest_framework.views import exception_handler

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.rest.public_status import HOW_TO_OPEN, PublicStatus

CONFLICTS = frozenset(
    {
        "BucketAlreadyExists",
        "BucketAlreadyOwnedByYou",
        "BucketNotEmpty",
        "ClusterConflict",
        "Conflict",
        "DiskNotMounted",
        "ObjectsLeave",
    }
)
_STATUSES = {
    "AccessDenied": HTTPStatus.FORBIDDEN,
    "EntityTooLarge": HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    "InvalidRange": HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    "MethodNotAllowed": HTTPStatus.METHOD_NOT_ALLOWED,
    "MissingContentLength": HTTPStatus.LENGTH_REQUIRED,
    "PreconditionFailed": HTTPStatus.PRECONDITION_FAILED,
}
_NEXT_STEPS: Mapping[str, str] = {
    "not_authenticated": "Send a token (Authorization: Token ...) from POST /api/token/.",
    "permission_denied": "Ask an administrator of this node for a staff account.",
}


def status_of(error: Rs3gwError) -> HTTPStatus:
    if error.retryable:
        return HTTPStatus.SERVICE_UNAVAILABLE
    if error.code in CONFLICTS:
        return HTTPStatus.CONFLICT
    if error.code.startswith("NoSuch"):
        return HTTPStatus.NOT_FOUND
    return _STATUSES.get(error.code, HTTPStatus.BAD_REQUEST)


def handle(error: Exception, context: Mapping[str, Any]) -> Response | None:
    """Return the response to an error, None for an unexpected one."""
    if isinstance(error, Rs3gwError):
        code = "conflict" if error.code == "ClusterConflict" else error.code
        body = {"code": code, "message": error.message}
        return Response(body, status=status_of(error), headers=getattr(error, "headers", None))
    response = exception_handler(error, dict(context))
    if response is None:
        return None
    if isinstance(error, exceptions.ValidationError):
        response.data = {
            "code": "Invalid",
            "message": "Some fields are invalid; see fields.",
            "fields": error.detail,
        }
    elif isinstance(error, exceptions.APIException):
        codes = error.get_codes()
        code = codes if isinstance(codes, str) else error.default_code
        message = f"{error.detail} {_NEXT_STEPS.get(code, '')}".strip()
        if code == "not_authenticated" and isinstance(context.get("view"), PublicStatus):
            message += f" {HOW_TO_OPEN}"
        response.data = {"code": code, "message": message}
    else:
        status = HTTPStatus(response.status_code)
        response.data = {"code": status.name.lower(), "message": status.phrase}
    return response
