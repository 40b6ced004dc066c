"""The query protocol of STS: its parameters, responses and error codes."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.accounts.core import checks
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import status_of

VERSION = "2011-06-15"
IAM_VERSION = "2010-05-08"
NAMESPACE = f"https://sts.amazonaws.com/doc/{VERSION}/"
DURATION_SECONDS_MIN = 900
DURATION_SECONDS = 3600
POLICY_CHARS_MAX = 2048
_POLICY_ARNS = tuple(f"PolicyArns.member.{number}.arn" for number in range(1, 11))
_ROLE_PARAMETERS = {"DurationSeconds", "Policy", "RoleArn", "RoleSessionName", *_POLICY_ARNS}
PARAMETERS = {
    # As at AWS, ExternalId has no effect on a role that does not ask for one.
    "AssumeRole": _ROLE_PARAMETERS | {"ExternalId"},
    "AssumeRoleWithWebIdentity": _ROLE_PARAMETERS | {"WebIdentityToken", "WebIdentityAccessToken"},
    "GetCallerIdentity": set[str](),
    "GetSessionToken": {"DurationSeconds"},
}
_NAME = r"[A-Za-z0-9_+=,.@-]"
_ARN = re.compile(rf"arn:[a-z-]+:iam:[^:]*:({_NAME}*):(role|policy)/(?:[!-~]*/)?({_NAME}{{1,128}})")
# The STS code and status for each S3 error code.
_CODES = {
    "AuthorizationHeaderMalformed": ("IncompleteSignature", 400),
    "AuthorizationQueryParametersError": ("IncompleteSignature", 400),
    "EntityTooLarge": ("ValidationError", 400),
    "ExpiredToken": ("ExpiredToken", 403),
    "InvalidAccessKeyId": ("InvalidClientTokenId", 403),
    "InvalidToken": ("InvalidClientTokenId", 403),
    "MalformedPolicy": ("MalformedPolicyDocument", 400),
    "RequestTimeTooSkewed": ("SignatureDoesNotMatch", 403),
    "SlowDown": ("ServiceUnavailable", 503),
}


class StsError(Rs3gwError):
    def __init__(self, code: str, message: str, status: int = 400) -> None:
        self.code, self.status = code, status
        super().__init__(message)


@dataclass(frozen=True, slots=True)
class SessionRequest:
    """The requested parameters of a new session; texts are "" when it names none."""

    duration_seconds: int
    name: str
    role_account: str
    role: str
    policy: str
    policy_names_by_arn: Mapping[str, str]


def action_of(given: Mapping[str, str]) -> str:
    """Return the action of a request; refuse parameters that it would ignore."""
    action = given.get("Action", "")
    if action not in PARAMETERS or given.get("Version", VERSION) != VERSION:
        message = f"Use Version={VERSION} and one of the actions {', '.join(PARAMETERS)}."
        raise StsError("InvalidAction" if action else "MissingAction", message)
    for name in sorted(given.keys() - PARAMETERS[action] - {"Action", "Version"}):
        # SDKs send an empty list as a name without a value.
        if given[name] and not name.lower().startswith("x-amz-"):
            raise _invalid(f"{action} does not support the parameter {name[:60]!a}. Leave it out.")
    return action


def parse_session_request(given: Mapping[str, str], *, seconds_max: int) -> SessionRequest:
    seconds = given.get("DurationSeconds", str(min(DURATION_SECONDS, seconds_max)))
    is_number = re.fullmatch("[0-9]{1,9}", seconds)
    if not is_number or not DURATION_SECONDS_MIN <= int(seconds) <= seconds_max:
        raise _invalid(f"DurationSeconds must be from {DURATION_SECONDS_MIN} to {seconds_max}.")
    name, role_arn, policy = (given.get(n, "") for n in ("RoleSessionName", "RoleArn", "Policy"))
    if name and not re.fullmatch(f"{_NAME}{{2,64}}", name):
        raise _invalid("RoleSessionName has 2 to 64 letters, digits or any of _+=,.@-")
    if len(policy) > POLICY_CHARS_MAX:
        raise _invalid(f"Policy has at most {POLICY_CHARS_MAX} characters. Use PolicyArns.")
    if "Policy" in given:
        checks.check_user_policy(policy)
    # MinIO's users pass ARNs such as arn:xxx:xxx:xxx:xxxx, because SDKs demand one.
    is_placeholder = not role_arn or (role_arn.startswith("arn:") and ":iam:" not in role_arn)
    account, role = ("", "") if is_placeholder else _parse_arn(role_arn, "role")
    names = {
        given[each]: _parse_arn(given[each], "policy")[1] for each in _POLICY_ARNS if each in given
    }
    return SessionRequest(int(seconds), name, account, role, policy, names)


def _parse_arn(text: str, kind: str) -> tuple[str, str]:
    """Return the account and the name in the ARN of a role or policy."""
    match = _ARN.fullmatch(text)
    if match is None or match[2] != kind:
        raise _invalid(f"Write the ARN of a {kind} as arn:aws:iam::ACCOUNT:{kind}/NAME.")
    return match[1], match[3]


def _invalid(message: str) -> StsError:
    return StsError("ValidationError", message)


def response_xml(action: str, result: str, request_id: str, namespace: str = NAMESPACE) -> bytes:
    metadata = xml.element("ResponseMetadata", xml.tag("RequestId", request_id))
    return _document(
        f"{action}Response", xml.element(f"{action}Result", result) + metadata, namespace
    )


def as_sts_error(error: Rs3gwError) -> StsError:
    if isinstance(error, StsError):
        return error
    code, status = _CODES.get(error.code, (error.code, status_of(error)))
    return StsError(code, error.message, status)


def error_xml(error: StsError, request_id: str, namespace: str = NAMESPACE) -> bytes:
    side = "Sender" if error.status < 500 else "Receiver"
    content = xml.element("Error", xml.tags(Type=side, Code=error.code, Message=error.message))
    return _document("ErrorResponse", content + xml.tag("RequestId", request_id), namespace)


def _document(name: str, content: str, namespace: str) -> bytes:
    return f'{xml.HEAD}<{name} xmlns="{namespace}">{content}</{name}>'.encode()
