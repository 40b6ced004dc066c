"""Objects of every kind in alice's buckets, and all that S3 shows of them."""

import re

from tests.integration.replication.regions.mirrors.mirrored_regions import VERSIONING
from tests.simulation.regions.sites import key_of

ALICE = key_of("alice")
TAGS = "<Tagging><TagSet><Tag><Key>by</Key><Value>{}</Value></Tag></TagSet></Tagging>"
HOLD = "<LegalHold><Status>{}</Status></LegalHold>"
DEFAULT_RETENTION = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
    "</Rule></ObjectLockConfiguration>"
)
SETTINGS = ("versioning", "object-lock", "tagging", "lifecycle", "policy")
BUCKETS = ["locked", "plain", "versions"]


def create_buckets(region):
    with_lock = {"x-amz-bucket-object-lock-enabled": "true"}
    assert region.s3(ALICE, "PUT", "/locked", headers=with_lock).status == 200
    assert region.put("plain") == region.put("versions") == 200
    assert region.put("versions", VERSIONING, {"versioning": ""}) == 200


def write_objects(region, label):
    """Write, replace, tag, lock and delete; some keys are those of earlier calls."""
    for bucket in ("plain", "versions"):
        for key in (label, "replaced", f"{label}-gone"):
            assert region.put(f"{bucket}/{key}", label) == 200
        assert region.put(f"{bucket}/{label}", TAGS.format(label), {"tagging": ""}) == 200
        assert region.delete(f"{bucket}/{label}-gone") == 204
    encrypted = {"x-amz-server-side-encryption": "AES256"}
    large = region.s3(ALICE, "PUT", f"/plain/{label}-big", body=label * 30_000, headers=encrypted)
    assert large.status == 200
    held = {"x-amz-object-lock-legal-hold": "ON"}
    for key in (label, f"{label}-freed"):
        assert region.s3(ALICE, "PUT", f"/locked/{key}", body=label, headers=held).status == 200
    assert region.put(f"locked/{label}-freed", HOLD.format("OFF"), {"legal-hold": ""}) == 200
    assert region.put("locked", DEFAULT_RETENTION, {"object-lock": ""}) == 200
    assert region.put("plain", TAGS.format(label), {"tagging": ""}) in (200, 204)


def contents(region):
    found = {}
    with region.entered():
        for bucket in re.findall("<Name>(.*?)</Name>", _text(region, "/")):
            found |= {(bucket, name): _text(region, f"/{bucket}", {name: ""}) for name in SETTINGS}
            listing = _text(region, f"/{bucket}", {"versions": ""})
            pattern = "<Key>(.*?)</Key>.*?<VersionId>(.*?)</VersionId>.*?<IsLatest>(.*?)<"
            for key, version, is_latest in re.findall(pattern, listing):
                found[bucket, key, version] = (
                    is_latest,
                    _version(region, f"/{bucket}/{key}", version),
                )
    return found


def _text(region, path, query=None):
    answer = region.s3(ALICE, "GET", path, query)
    return answer.body.decode() if answer.status == 200 else answer.status


def _version(region, path, version):
    answer = region.s3(ALICE, "GET", path, {"versionId": version})
    if answer.status != 200:
        return answer.status
    locks = {name: text for name, text in answer.headers.items() if "object-lock" in name}
    return hash(answer.body), locks, _text(region, path, {"versionId": version, "tagging": ""})
