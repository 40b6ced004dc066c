"""A small node loads no heavy modules until they are needed."""

import re

import pytest
import requests

from tests.faults.crash.client import Client
from tests.faults.crash.node import CrashNode

BUCKET = "imports"
# A node loads each of these on first use, or never.
HEAVY_MODULES = {
    "allauth.mfa.urls",
    "boto3",
    "botocore",
    "django.test",
    "drf_spectacular.openapi",
    "fido2",
    "jsonschema",
    "jwt",
    "markdown_it",
    "psycopg",
    "redis",
    "requests",
    "rest_framework.serializers",
    "rs3gw.console.site",
    "rs3gw.kms.stored_keys",
    "rs3gw.urls",
    "urllib3",
}


@pytest.fixture
def node(tmp_path):
    settings = {
        "RS3GW_WEB_PROCESSES": "2",
        "RS3GW_INIT_BUCKETS": BUCKET,
        "PYTHONPROFILEIMPORTTIME": "1",
    }
    node = CrashNode(tmp_path, settings=settings)
    node.migrate()
    node.start()
    yield node
    node.stop()


def imported_by(node):
    log = (node.directory / "web.log").read_text()
    return set(re.findall(r"^import time:.*\| +(\S+)$", log, re.MULTILINE))


def test_s3_and_health_checks_load_no_heavy_modules(node):
    assert "awscrt" not in imported_by(node), "a new node answers before it loads checksums"
    client = Client(node.port)
    client.ask("PUT", BUCKET, "key")
    client.ask("GET", BUCKET, "key")
    client.close()
    assert requests.get(f"http://127.0.0.1:{node.port}/healthz/ready", timeout=30).ok
    imported = imported_by(node)
    assert "rs3gw.s3.operations" in imported
    assert imported & HEAVY_MODULES == set()
