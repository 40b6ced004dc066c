"""Handles STS requests: authenticates the caller, and issues a session."""

import hashlib
from collections.abc import Mapping
from dataclasses import replace

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3 import authentication, authorization, ignored_headers, policy_notices
from rs3gw.s3.accounts import (
    cached_users,
    group_claim,
    groups_and_policies,
    iam_entities,
    other_accounts,
    sessions,
)
from rs3gw.s3.accounts.core import iam_records, member_users
from rs3gw.s3.accounts.sessions import Session
from rs3gw.s3.core import known_headers, signature_v4, xml
from rs3gw.s3.models import S3Group, S3Policy
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response
from rs3gw.s3.sts import issued_sessions
from rs3gw.s3.sts.core import claims as claim_rules
from rs3gw.s3.sts.core import parameters_and_responses
from rs3gw.s3.sts.core.parameters_and_responses import StsError

BODY_BYTES_MAX = 64 * 1024
# Proxies commonly refuse a header or URL of more than 8 KiB.
TOKEN_CHARS_MAX = 6000
DEFAULT_ROLE = "default"
# Any web page may call STS: it reads no cookies.
_ANY_ORIGIN = {"Access-Control-Allow-Origin": "*"}
_HEADERS = {"Content-Type": "text/xml", "Cache-Control": "no-store", **_ANY_ORIGIN}
_PREFLIGHT = {"Access-Control-Allow-Headers": "*, authorization", **_ANY_ORIGIN}


def is_sts(request: S3Request) -> bool:
    """Return whether a request that names no bucket is meant for STS."""
    if request.method == "OPTIONS":
        return request.headers.get("access-control-request-method") == "POST"
    if "Action" in request.query:
        return request.method in ("GET", "POST")
    kind = request.headers.get("content-type", "").lower()
    return request.method == "POST" and kind.startswith("application/x-www-form-urlencoded")


def handle_request(request: S3Request) -> tuple[str, S3Response]:
    """Return the name of a request's action, and its response."""
    if request.method == "OPTIONS":
        return "Preflight", S3Response(headers=_PREFLIGHT)
    action = request.operation = "Unknown"
    headers = {**_HEADERS, "x-amzn-RequestId": request.request_id}
    try:
        parameters = read_parameters(request, bytes_max=BODY_BYTES_MAX)
        is_unsigned = "authorization" not in request.headers and "X-Amz-Signature" not in parameters
        if is_unsigned and parameters.get("Version") == parameters_and_responses.IAM_VERSION:
            raise _unsigned()
        action = parameters_and_responses.action_of(parameters)
        content = parameters_and_responses.response_xml(
            action, _run_action(request, action, parameters), request.request_id
        )
    except Rs3gwError as cause:
        error = parameters_and_responses.as_sts_error(cause)
        request.error_code = error.code
        return action, S3Response(
            parameters_and_responses.error_xml(error, request.request_id), error.status, headers
        )
    ignored_headers.count_ignored(
        known_headers.check_headers(action, request.headers, is_read=True)
    )
    headers |= policy_notices.report(parameters.get("Policy", ""))
    return action, S3Response(content, headers=headers)


def read_parameters(request: S3Request, *, bytes_max: int) -> dict[str, str]:
    """Return the parameters in the URL and the form, and note the hash that must be signed."""
    body = read_document(request, bytes_max=bytes_max)
    request.declared_sha256 = hashlib.sha256(body).hexdigest()
    return dict(request.query_pairs + signature_v4.parse_query(body.decode(errors="replace")))


def _run_action(request: S3Request, action: str, parameters: Mapping[str, str]) -> str:
    if action == "AssumeRoleWithWebIdentity":
        source, result = _web_identity_session(parameters)
    else:
        source, result = _caller_session(request), ""
    if action == "GetCallerIdentity":
        arn, user_id = _arn_and_user_id(source)
        return xml.tags(Arn=arn, UserId=user_id, Account=_reported_account(source))
    seconds_max = int(settings.RS3GW_STS_DURATION_MAX_SECONDS)
    asked = parameters_and_responses.parse_session_request(parameters, seconds_max=seconds_max)
    draft = source if action == "GetSessionToken" else _narrow_to_role(source, asked)
    role_arn = f"arn:aws:iam::{draft.account_id}:role/{draft.role}"
    with_default = {**parameters, "DurationSeconds": str(asked.duration_seconds)}
    if authorization.is_denied(request, f"sts:{action}", role_arn, with_default):
        raise _denied(f"A policy of {source.user_id} denies sts:{action}.")
    if group_claim.is_outdated(draft.claims, draft.limits):
        message = "This session has too many groups to restrict by. Send the policy with the token."
        raise StsError("PackedPolicyTooLarge", message)
    session, secret, token = sessions.issue_session(draft, duration_seconds=asked.duration_seconds)
    if len(token) > TOKEN_CHARS_MAX:
        draft = replace(
            draft, claims=group_claim.without_unneeded_groups(draft.claims, draft.limits)
        )
        session, secret, token = sessions.issue_session(
            draft, duration_seconds=asked.duration_seconds
        )
    if len(token) > TOKEN_CHARS_MAX:
        raise StsError("PackedPolicyTooLarge", "Use shorter session policies, or fewer claims.")
    issued_sessions.record_session(session)
    credentials = xml.tags(
        AccessKeyId=session.access_key_id,
        SecretAccessKey=secret,
        SessionToken=token,
        Expiration=f"{clock.from_ms(session.expires_at_ms):%Y-%m-%dT%H:%M:%SZ}",
    )
    if action != "GetSessionToken":
        arn, user_id = _arn_and_user_id(session)
        result += xml.element("AssumedRoleUser", xml.tags(Arn=arn, AssumedRoleId=user_id))
        result += xml.tag("PackedPolicySize", 100 * len(token) // TOKEN_CHARS_MAX)
    return xml.element("Credentials", credentials) + result


def _caller_session(request: S3Request) -> Session:
    """Return the session that signed a request, or a draft of one for an access key."""
    caller = request.caller = authentication.authenticate(request, service="sts")
    # Signatures of version 2 have no scope, and do not cover the parameters.
    if not caller.claim.scope:
        raise _unsigned()
    if cached_users.find_key(caller.access_key_id) is None:
        return sessions.read_token(caller.access_key_id, authentication.session_token_of(request))
    return Session(
        user_id=caller.user_id, account_id=caller.owner, source_key_id=caller.access_key_id
    )


def _web_identity_session(parameters: Mapping[str, str]) -> tuple[Session, str]:
    """Return the draft of a session for a token of the provider, and XML about the token."""
    # Nodes without web identities do not load its libraries.
    from rs3gw.s3.sts import oidc_token_checks

    if not (token := parameters.get("WebIdentityToken", "").strip()):
        raise StsError("ValidationError", "WebIdentityToken is required.")
    if not settings.RS3GW_STS_ACCOUNT:
        message = "Web identities are switched off. Set RS3GW_OIDC_ISSUER and RS3GW_STS_ACCOUNT."
        raise StsError("InvalidIdentityToken", message)
    claims, audience = oidc_token_checks.verify_token(
        token, parameters.get("WebIdentityAccessToken", "").strip()
    )
    user_id = sessions.WEB_PREFIX + claims["sub"]
    if not sessions.WEB_USER_ID.fullmatch(user_id):
        raise StsError("InvalidIdentityToken", "The subject must be 1 to 240 ASCII characters.")
    if sessions.is_web_identity_blocked(user_id):
        raise _denied("An admin has blocked this person.")
    account = cached_users.find_user(settings.RS3GW_STS_ACCOUNT)
    if account is None or not account.is_account() or not account.is_enabled:
        raise _denied("RS3GW_STS_ACCOUNT does not name an enabled account.")
    policy_claim, group_claim = settings.RS3GW_STS_POLICY_CLAIM, settings.RS3GW_OIDC_CLAIM
    policies = claim_rules.policy_names(claims.get(policy_claim))
    policies &= groups_and_policies.names_of_admins(S3Policy)
    groups = claim_rules.group_names(claims.get(group_claim))
    groups &= groups_and_policies.names_of_admins(S3Group)
    if not cached_users.policies_of(policies, groups):
        raise _denied(
            f"The token names no policy in its claim {policy_claim}, and no enabled group with a "
            f"policy in its claim {group_claim}."
        )
    draft = Session(
        user_id=user_id,
        account_id=account.user_id,
        policies=sorted(policies),
        groups=sorted(groups),
        claims=claim_rules.condition_keys(claims),
    )
    subject, issuer = claims["sub"], claims["iss"]
    return draft, xml.tags(SubjectFromWebIdentityToken=subject, Audience=audience, Provider=issuer)


def _narrow_to_role(source: Session, asked: parameters_and_responses.SessionRequest) -> Session:
    """Narrow a session to the policy that has the name of its role, and to its session policies."""
    limits, role = list(source.limits), DEFAULT_ROLE
    is_own_account = cached_users.is_same_account(asked.role_account, source.account_id)
    # To a team any other account is a placeholder, so that it cannot probe for one.
    is_known_account = is_own_account or (
        cached_users.user_exists(asked.role_account)
        and not other_accounts.is_team(source.account_id)
    )
    if is_known_account and not is_own_account:
        raise _denied(f"{source.user_id} can assume only roles of the account {source.account_id}.")
    if cached_users.find_policy(asked.role):
        role = asked.role
        limits.append(([role], ""))
    elif is_known_account and asked.role != DEFAULT_ROLE:
        raise _denied(f"There is no policy {asked.role}. Name one as the role, or {DEFAULT_ROLE}.")
    names = [_session_policy(source.account_id, *one) for one in asked.policy_names_by_arn.items()]
    if asked.policy or names:
        limits.append((names, asked.policy))
    return replace(source, limits=limits, role=role, name=asked.name or "session")


def _session_policy(account: str, arn: str, name: str) -> str:
    """Return a policy's stored name. An admin's comes first, unless the ARN is an account's own."""
    managed = iam_entities.find_policy(account, arn)
    is_own = managed and not managed.is_built_in and managed.arn.lower() == arn.lower()
    if not is_own and cached_users.find_policy(name):
        return name
    if managed is None:
        raise StsError("MalformedPolicyDocument", f"There is no policy {name}.")
    return managed.entity_id


def _reported_account(session: Session) -> str:
    """Return the account's number, or its ID to the kinds of callers that have always got that."""
    if iam_records.is_iam_user(session.user_id) or member_users.member_id_in(session.user_id):
        return cached_users.account_number(session.account_id)
    return session.account_id


def _arn_and_user_id(session: Session) -> tuple[str, str]:
    """Return the ARN and the user id that STS reports."""
    account = _reported_account(session)
    if not session.role:
        principal = cached_users.principal_of(session.account_id, session.user_id)
        return principal.arn_in(account), session.user_id
    arn = f"arn:aws:sts::{account}:assumed-role/{session.role}/{session.name}"
    return arn, f"{session.user_id}:{session.name}"


def _denied(message: str) -> StsError:
    return StsError("AccessDenied", message, 403)


def _unsigned() -> StsError:
    return StsError("MissingAuthenticationToken", "Sign the request (AWS4-HMAC-SHA256).", 403)
