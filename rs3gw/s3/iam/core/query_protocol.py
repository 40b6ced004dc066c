"""The query protocol of IAM: its parameters, pages, responses and error codes."""

import base64
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from rs3gw.common import url_base64
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.s3.accounts.core import checks
from rs3gw.s3.core import xml
from rs3gw.s3.core.policies.policy_parser import POLICY_BYTES_MAX, parse_user_policy
from rs3gw.s3.sts.core.parameters_and_responses import IAM_VERSION, StsError, as_sts_error

VERSION = IAM_VERSION
NAMESPACE = f"https://iam.amazonaws.com/doc/{VERSION}/"
PAGE_ITEMS = 100
TAGS_MAX = 50
_STATUSES = {
    "AccessDenied": 403,
    "MissingAuthenticationToken": 403,
    "NoSuchEntity": 404,
    "DeleteConflict": 409,
    "EntityAlreadyExists": 409,
    "LimitExceeded": 409,
    "ServiceUnavailable": 503,
}
_USER_NAME = ("[A-Za-z0-9_+=,.@-]{1,64}", "1 to 64 letters, digits or any of _+=,.@-")
_NAME = ("[A-Za-z0-9_+=,.@-]{1,128}", "1 to 128 letters, digits or any of _+=,.@-")
_PATH = (
    r"/|/(?!.*[*?])[!-~]{1,510}/",
    "up to 512 ASCII characters without spaces and wildcards, and begin and end with a slash",
)
_FLAG = ("true|false", "true or false")
_TAG_KEY = (
    r"(?!(?i:aws:))[\w .:/=+@-]{1,128}",
    "1 to 128 letters, digits, spaces or any of _.:/=+@-, without aws: in front",
)
# The pattern of each parameter, and its words. N stands for the position in a list.
_FORMATS = {
    "UserName": _USER_NAME,
    "NewUserName": _USER_NAME,
    "GroupName": _NAME,
    "NewGroupName": _NAME,
    "PolicyName": _NAME,
    "Path": _PATH,
    "NewPath": _PATH,
    "PathPrefix": ("/[!-~]{0,511}", "the start of a path, with a slash in front"),
    "PolicyArn": ("arn:[!-~]{16,2044}", "an ARN such as arn:aws:iam::NUMBER:policy/NAME"),
    "AccessKeyId": ("[A-Za-z0-9_.@-]{3,128}", "the ID of an access key"),
    "Description": ("[^\0\ud800-\udfff]{0,1000}", "a text of up to 1000 characters"),
    "VersionId": ("v[1-9][0-9]{0,17}", "a version such as v1"),
    "Status": ("Active|Inactive", "Active or Inactive"),
    "Scope": ("All|AWS|Local", "All, AWS or Local"),
    "EntityFilter": ("User|Group|Role|(Local|AWS)ManagedPolicy", "User, Group or Role"),
    "PolicyUsageFilter": (
        "Permissions(Policy|Boundary)",
        "PermissionsPolicy or PermissionsBoundary",
    ),
    "OnlyAttached": _FLAG,
    "SetAsDefault": _FLAG,
    "MaxItems": ("[1-9][0-9]{0,2}|1000", "from 1 to 1000"),
    "Marker": (
        "(?:[A-Za-z0-9_-]{4}){0,90}[A-Za-z0-9_-]{2}(?:==|[A-Za-z0-9_-][A-Za-z0-9_=-])",
        "that of the previous page",
    ),
    "Tags.member.N.Key": _TAG_KEY,
    "Tags.member.N.Value": (
        r"[\w .:/=+@-]{0,256}",
        "up to 256 letters, digits, spaces or any of _.:/=+@-",
    ),
    "TagKeys.member.N": _TAG_KEY,
}


class IamError(StsError):
    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message, _STATUSES.get(code, 400))


def as_iam_error(error: Rs3gwError) -> StsError:
    if error.code == "Conflict":
        return IamError("DeleteConflict", error.message)
    return as_sts_error(error)


def check_limit(count: int, count_max: int, what: str) -> None:
    if count > count_max:
        raise IamError("LimitExceeded", f"The limit is {count_max} {what}. Remove one first.")


@dataclass(frozen=True, slots=True)
class Parameters:
    """The parameters of a request. Indexing refuses one that is missing."""

    given: Mapping[str, str]

    def __getitem__(self, name: str) -> str:
        if name not in self.given:
            raise IamError("ValidationError", f"{name} is required.")
        return self.given[name]

    def get(self, name: str, default: str = "") -> str:
        return self.given.get(name, default)

    def check(self, accepted: Collection[str] | None) -> None:
        """Refuse bad values, and parameters that the action would ignore; None accepts any."""
        for name, value in self.given.items():
            if name in ("Action", "Version") or name.lower().startswith("x-amz-"):
                continue
            expected = _FORMATS.get(re.sub(r"\.[0-9]{1,4}\b", ".N", name))
            is_known = accepted is None or name.partition(".")[0] in accepted
            is_known &= accepted is None or bool(expected) or name == "PolicyDocument"
            # SDKs send an empty list as a name without a value.
            if not is_known and (value or "." in name):
                message = f"{self['Action']} does not support {name[:60]!a}. Leave it out."
                raise IamError("ValidationError", message)
            if expected and not re.fullmatch(expected[0], value):
                raise IamError(
                    "ValidationError", name_invisible(f"{name} must be {expected[1]}.", value)
                )

    def tags(self) -> dict[str, str]:
        members = sorted(
            {name.rpartition(".")[0] for name in self.given if name.startswith("Tags.")}
        )
        tags = {self[f"{one}.Key"]: self.get(f"{one}.Value") for one in members}
        if len({key.lower() for key in tags}) < len(members):
            raise IamError("InvalidInput", "Two tags have the same key. Keys ignore case.")
        check_limit(len(tags), TAGS_MAX, "tags")
        return tags

    def tag_keys(self) -> list[str]:
        return [key for name, key in self.given.items() if name.startswith("TagKeys.")]

    def document(self) -> str:
        text = self["PolicyDocument"]
        if len(text) > POLICY_BYTES_MAX:
            raise IamError(
                "LimitExceeded", f"A policy has at most {POLICY_BYTES_MAX} bytes. Split it."
            )
        checks.check_user_policy(text)
        sids = [sid for one in parse_user_policy(text).statements if (sid := one.source.get("Sid"))]
        if len(set(sids)) < len(sids):
            raise IamError("MalformedPolicyDocument", "Give each statement a Sid of its own.")
        return text

    def page[T](self, items: Iterable[T], name_of: Callable[[T], str]) -> tuple[list[T], str]:
        """Return a page in the order of names, and the XML that says whether another follows."""
        after = url_base64.decode(self.get("Marker")).decode(errors="replace")
        size = int(self.get("MaxItems") or PAGE_ITEMS)
        left = [one for one in items if _order(name_of(one)) > _order(after)]
        left.sort(key=lambda one: _order(name_of(one)))
        if len(left) <= size:
            return left, xml.tags(IsTruncated="false")
        marker = base64.urlsafe_b64encode(name_of(left[size - 1]).encode()).decode()
        return left[:size], xml.tags(IsTruncated="true", Marker=marker)


def _order(name: str) -> tuple[str, str]:
    return name.lower(), name


def list_xml(name: str, members: Iterable[str]) -> str:
    return f"<{name}>{''.join(f'<member>{one}</member>' for one in members)}</{name}>"


def tags_xml(tags: Iterable[tuple[str, str]]) -> str:
    return list_xml("Tags", (xml.tags(Key=key, Value=value) for key, value in tags))
