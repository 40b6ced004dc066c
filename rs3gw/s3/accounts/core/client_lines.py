"""Lines that point common S3 clients at an endpoint with a key."""

import json
from shlex import quote


def lines_to_paste(*, endpoint: str, region: str, key_id: str, secret: str) -> dict[str, str]:
    """Return the lines for each client."""
    url, key, hidden = map(quote, (endpoint, key_id, secret))
    arguments = {
        "endpoint_url": endpoint,
        "region_name": region,
        "aws_access_key_id": key_id,
        "aws_secret_access_key": secret,
    }
    listed = "".join(f"    {name}={json.dumps(value)},\n" for name, value in arguments.items())
    return {
        "aws": f"export AWS_ACCESS_KEY_ID={key}\nexport AWS_SECRET_ACCESS_KEY={hidden}\n"
        f"export AWS_ENDPOINT_URL={url} AWS_DEFAULT_REGION={region}\naws s3 ls",
        "rclone": f"rclone config create rs3gw s3 provider=Other endpoint={url} region={region} "
        f"access_key_id={key} secret_access_key={hidden}\nrclone lsd rs3gw:",
        "boto3": f'import boto3\n\ns3 = boto3.client(\n    "s3",\n{listed})',
    }
