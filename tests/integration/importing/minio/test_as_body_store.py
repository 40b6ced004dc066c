"""Bodies at a real MinIO, which refuses a key with two slashes in a row."""

import pytest

from rs3gw.common.environment.body_endpoint import body_endpoint
from rs3gw.storage import checks
from tests.faults.crash.client import SECRET_KEY

USER = "objects-only"
PLACES = ["s3://store", "s3://store/a", "s3://store/b/c/"]


@pytest.fixture(scope="module", autouse=True)
def store(minio):
    minio.s3.create_bucket(Bucket="store")
    actions = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
    allowed = {"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::store*"}
    minio.mc(f"admin policy create old objects {minio.policy_file(allowed)}")
    minio.mc(f"admin user add old {USER} {SECRET_KEY}")
    minio.mc(f"admin policy attach old objects --user {USER}")


@pytest.mark.parametrize("place", PLACES)
def test_body_store_passes_the_check(node, minio, settings, monkeypatch, place):
    monkeypatch.setattr("sys.argv", ["rs3gw", "check"])
    keys = {"access_key": USER, "secret_key": SECRET_KEY}
    settings.RS3GW_BODY_ENDPOINT = body_endpoint(
        place, url=minio.url, signing_region="us-east-1", is_needed=True, **keys
    )
    assert checks.check_body_endpoint(None) == []
