"""Ready-made policies for common uses, such as read-only access to one bucket."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

_ARN = "arn:aws:s3:::"
_LISTING = ("GetBucketLocation", "GetBucketVersioning", "ListBucket", "ListBucketVersions")
_READING = ("GetObject", "GetObjectTagging", "GetObjectVersion", "GetObjectVersionTagging")
_UPLOADS = ("ListBucketMultipartUploads",)
_WRITING = (
    "AbortMultipartUpload",
    "DeleteObject",
    "DeleteObjectTagging",
    "ListMultipartUploadParts",
    "PutObject",
    "PutObjectTagging",
)


@dataclass(frozen=True, slots=True)
class Template:
    """Actions on a bucket itself, and on its objects."""

    label: str
    on_bucket: tuple[str, ...]
    on_objects: tuple[str, ...]


TEMPLATES: Mapping[str, Template] = {
    "read-only": Template("Read only", _LISTING, _READING),
    "read-write": Template("Read and write", (*_LISTING, *_UPLOADS), (*_READING, *_WRITING)),
    "everything": Template("Everything, settings too", ("*",), ("*",)),
}


_OTHER_ACCOUNT = {"AWS": "arn:aws:iam::ACCOUNT-ID:root"}
BUCKET_TEMPLATES: Mapping[str, Mapping[str, object]] = {
    "Anybody may download": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"},
    "Another team may read": {
        "Effect": "Allow",
        "Principal": _OTHER_ACCOUNT,
        "Action": ["s3:GetObject", "s3:ListBucket"],
    },
    "Only over HTTPS": {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:*",
        "Condition": {"Bool": {"aws:SecureTransport": "false"}},
    },
}


def bucket_policy_text(template: str, bucket: str, former: str = "") -> str:
    """Return a bucket's policy with one more statement."""
    policy = json.loads(former or '{"Version": "2012-10-17", "Statement": []}')
    old = policy["Statement"]
    added = {**BUCKET_TEMPLATES[template], "Resource": [_ARN + bucket, f"{_ARN}{bucket}/*"]}
    policy["Statement"] = [*old, added] if isinstance(old, list) else [old, added]
    return json.dumps(policy, indent=2, ensure_ascii=False)


def policy_name(kind: str, bucket: str) -> str:
    return f"{kind}-{bucket}" if bucket else kind


def policy_text(kind: str, bucket: str, *, sees_names: bool = False) -> str:
    """Return the policy of a template for one bucket, or for all when it is ""."""
    template = TEMPLATES[kind]
    name = bucket or "*"
    statements = [
        _allow_statement(template.on_bucket, f"{_ARN}{name}"),
        _allow_statement(template.on_objects, f"{_ARN}{name}/*"),
    ]
    if sees_names or not bucket:
        statements.append(_allow_statement(("ListAllMyBuckets",), "*"))
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, indent=2)


def policy_for_buckets(kind: str, buckets: Sequence[str]) -> str:
    template, arns = TEMPLATES[kind], [_ARN + name for name in sorted(buckets)]
    statements = [
        _allow_statement(template.on_bucket, arns),
        _allow_statement(template.on_objects, [f"{arn}/*" for arn in arns]),
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def _allow_statement(actions: tuple[str, ...], resource: str | list[str]) -> dict[str, object]:
    named = [f"s3:{action}" for action in sorted(actions)]
    return {"Effect": "Allow", "Action": named, "Resource": resource}


def describe_template_policy(text: str) -> str:
    """Return in words what a policy allows; "" when it comes from no template."""
    bucket = text.partition(_ARN)[2].partition('"')[0]
    buckets = re.findall(f'"{_ARN}([^"/]+)"', text)
    for kind, template in TEMPLATES.items():
        if text == policy_for_buckets(kind, buckets):
            return f"{template.label}: {', '.join(buckets)}"
        if text == policy_text(kind, ""):
            return f"{template.label}: all buckets"
        if bucket and text == policy_text(kind, bucket):
            return f"{template.label}: {bucket}"
        if bucket and text == policy_text(kind, bucket, sees_names=True):
            return f"{template.label}: {bucket}; sees the names of all buckets"
    return ""


def summarize(text: str) -> str:
    """Return the effects, actions and resources of a valid policy on one line."""
    statements, lines = json.loads(text)["Statement"], []
    leads = {"Action": "", "NotAction": "all but ", "Resource": "on ", "NotResource": "outside "}
    for statement in statements if isinstance(statements, list) else [statements]:
        parts = [statement["Effect"]]
        for name, lead in leads.items():
            if value := statement.get(name):
                parts.append(lead + (value if isinstance(value, str) else ", ".join(value)))
        lines.append(" ".join(parts) + (" under conditions" if statement.get("Condition") else ""))
    return "; ".join(lines).replace(_ARN, "").encode(errors="replace").decode()
