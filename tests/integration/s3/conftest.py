"""One real node without a cluster, as a process, for S3 clients."""

import boto3
import pytest
from botocore.config import Config
from django.db import connection

from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY, Node

collect_ignore = [] if connection.vendor == "sqlite" else ["test_flat_costs.py"]


@pytest.fixture(scope="session")
def node():
    node = Node(uses_run_database=True)
    node.start()
    yield node
    node.stop()


@pytest.fixture(scope="session")
def s3(node):
    config = Config(
        signature_version="s3v4",
        retries={"max_attempts": 1, "mode": "standard"},
        s3={"addressing_style": "path"},
    )
    return boto3.client(
        "s3",
        endpoint_url=node.url,
        aws_access_key_id=ACCESS_KEY,
        aws_secret_access_key=SECRET_KEY,
        region_name="us-east-1",
        config=config,
    )


@pytest.fixture
def bucket(s3, request):
    name = "b-" + request.node.name.replace("_", "-").split("[")[0][-50:].strip("-").lower()
    s3.create_bucket(Bucket=name)
    yield name
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=name)
    for page in pages:
        for entry in [*page.get("Versions", []), *page.get("DeleteMarkers", [])]:
            s3.delete_object(Bucket=name, Key=entry["Key"], VersionId=entry["VersionId"])
    s3.delete_bucket(Bucket=name)
