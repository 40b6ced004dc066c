"""Lines that point common S3 clients at an endpoint with a key."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from shlex import quote

from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.policies.model import PolicyQuery


@dataclass(frozen=True, slots=True, kw_only=True)
class Abilities:
    """What a key may do. It `lists` a `bucket/prefix`, "" for the buckets, or None for nothing."""

    lists: str | None
    creates_buckets: bool


def lines_to_paste(
    abilities: Abilities, *, endpoint: str, region: str, key_id: str, secret: str
) -> dict[str, str]:
    """Return the lines for each client. They end with a listing, if the key may make one."""
    url, key, hidden = map(quote, (endpoint, key_id, secret))
    arguments = {
        "endpoint_url": endpoint,
        "region_name": region,
        "aws_access_key_id": key_id,
        "aws_secret_access_key": secret,
    }
    listed = "".join(f"    {name}={json.dumps(value)},\n" for name, value in arguments.items())
    aws = (
        f"export AWS_ACCESS_KEY_ID={key}\nexport AWS_SECRET_ACCESS_KEY={hidden}\n"
        f"export AWS_ENDPOINT_URL={url} AWS_DEFAULT_REGION={region}"
    )
    rclone = (
        f"rclone config create rs3gw s3 provider=Other endpoint={url} region={region} "
        f"access_key_id={key} secret_access_key={hidden}"
    )
    if not abilities.creates_buckets:
        # Otherwise rclone tries to create the bucket before an upload.
        rclone += " no_check_bucket=true"
    if (place := abilities.lists) is not None:
        path = f" {quote(f's3://{place}')}" if place else ""
        # Before 2.13, aws ignores AWS_ENDPOINT_URL, and would ask Amazon.
        aws += f"\naws s3 ls{path} --endpoint-url {url}"
        rclone += f"\nrclone {'lsf' if place else 'lsd'} {quote(f'rs3gw:{place}')}"
    boto3 = f'import boto3\n\ns3 = boto3.client(\n    "s3",\n{listed})'
    return {"aws": aws, "rclone": rclone, "boto3": boto3}


def named_folders(rights: Rights) -> Iterator[tuple[str, str]]:
    """Yield the bucket, which may have a star, and the folder of each resource that is allowed."""
    query = PolicyQuery(rights.principal, "", "", bucket_owner=rights.principal.account)
    policies = chain(*rights.limits, rights.policies)
    allowing = (one for policy in policies for one in policy.statements if one.allows)
    for resource in chain.from_iterable(one.resources for one in allowing):
        path = re.sub(r"\$\{(.*?)\}", lambda v: query.lookup(v[1].lower()) or "*", resource.text)
        bucket, _, keys = path.removeprefix("arn:aws:s3:::").replace("?", "*").partition("/")
        folder, slash, _ = keys.partition("*")[0].rpartition("/")
        if path.isprintable():
            yield bucket, folder + slash
