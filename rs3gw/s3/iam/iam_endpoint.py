"""Handles IAM requests: authenticates the caller, runs the action, and records changes."""

import logging
from collections.abc import Mapping

from django.db import Error as DatabaseError

from replication.log.errors import KeyClaimed
from replication.log.writes import key_claims
from replication.repair import catch_up
from rs3gw.audit import key_requests
from rs3gw.audit import services as audit
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3 import authentication
from rs3gw.s3.accounts import users
from rs3gw.s3.iam import (
    absent_features,
    call_checks,
    entity_actions,
    key_actions,
    permission_actions,
    policy_actions,
)
from rs3gw.s3.iam.core.query_protocol import NAMESPACE, VERSION, IamError, Parameters, as_iam_error
from rs3gw.s3.iam.iam_calls import NAMED_BY, Action, Call
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import S3Response
from rs3gw.s3.sts import endpoint_actions
from rs3gw.s3.sts.core.parameters_and_responses import error_xml, response_xml

logger = logging.getLogger(__name__)
ACTIONS = {
    **entity_actions.ACTIONS,
    **permission_actions.ACTIONS,
    **policy_actions.ACTIONS,
    **key_actions.ACTIONS,
    **absent_features.ACTIONS,
}
BODY_BYTES_MAX = 256 * 1024


def is_iam(request: S3Request) -> bool:
    """Return whether a request in the query protocol is signed for IAM, and so not for STS."""
    credential = request.headers.get("authorization") or request.query.get("X-Amz-Credential", "")
    return "/iam/aws4_request" in credential


def handle_request(request: S3Request) -> tuple[str, S3Response]:
    """Return the name of a request's action, and its response."""
    name = request.operation = "Unknown"
    headers = {
        "Content-Type": "text/xml",
        "Cache-Control": "no-store",
        "x-amzn-RequestId": request.request_id,
    }
    try:
        given = endpoint_actions.read_parameters(request, bytes_max=BODY_BYTES_MAX)
        author = _authenticate(request)
        name = _action_name(given)
        entry = _audit_action(request, author, given)
        with key_requests.recorded(entry, lambda error: as_iam_error(error).status):
            result = run_action(request, author, ACTIONS[name], Parameters(given))
    except Rs3gwError as cause:
        error = as_iam_error(cause)
    except DatabaseError:
        logger.exception("the database does not answer")
        error = IamError("ServiceUnavailable", "Retry in a moment.")
    else:
        return name, S3Response(
            response_xml(name, result or "", request.request_id, NAMESPACE), headers=headers
        )
    request.error_code = error.code
    return name, S3Response(error_xml(error, request.request_id, NAMESPACE), error.status, headers)


def _authenticate(request: S3Request) -> str:
    """Set the caller of a request, and return its name for the audit log."""
    if not catch_up.wait_until_caught_up():
        raise IamError("ServiceUnavailable", catch_up.NOT_CAUGHT_UP)
    caller = request.caller = authentication.authenticate(request, service="iam")
    # Signatures of version 2 have no scope, and do not cover the parameters.
    if not caller.claim.scope:
        raise IamError("MissingAuthenticationToken", "Sign the request (AWS4-HMAC-SHA256).")
    return caller.audit_name


def _action_name(given: Mapping[str, str]) -> str:
    name = given.get("Action", "")
    if name not in ACTIONS or given.get("Version", VERSION) != VERSION:
        raise IamError(
            "InvalidAction" if name else "MissingAction",
            f"rs3gw does not serve the action {name[:60]!a}. Its IAM has users, keys, groups "
            f"and policies, in version {VERSION}.",
        )
    return name


def run_action(
    request: S3Request, author: str, action: Action, parameters: Parameters
) -> str | None:
    parameters.check(None if action.parameters is None else action.parameters.split())
    call = Call(request.caller, author, parameters)
    call_checks.authorize(request, call, action.kind)
    if parameters["Action"].startswith(("Get", "List")):
        return action.run(call)
    call_checks.check_region_takes_change(call)
    try:
        # Terraform changes one user by concurrent requests, which may reach different nodes.
        with key_claims.lock_settings_at_live_members(f"iam/{call.account}"), users.change_lock():
            # Names and paths may have changed during the wait.
            call = Call(request.caller, author, parameters)
            call_checks.authorize(request, call, action.kind)
            return action.run(call)
    except KeyClaimed:
        raise IamError(
            "Throttling", "Other changes of this account are under way. Retry."
        ) from None


def _audit_action(request: S3Request, author: str, given: Mapping[str, str]) -> audit.Action:
    names = [given[one] for one in ("Action", *NAMED_BY.values(), "PolicyName") if one in given]
    return audit.Action(
        who=author, via="iam", address=request.client.address, action=f"IAM {' '.join(names)}"
    )
