"""Request the health check of a node."""

import requests


def health(node, bucket, require=None):
    url = f"{node['s3_url']}/healthz/" + (f"buckets/{bucket}" if bucket else "region")
    return requests.get(url, {"require": require}, timeout=90)
