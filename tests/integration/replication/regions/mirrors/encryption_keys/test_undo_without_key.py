"""An undo of deletes hides no readable version behind one whose key is disabled."""

from tests.integration.replication.regions.mirrors.encryption_keys.key_requests import (
    PAY,
    create,
    put,
)
from tests.integration.replication.regions.mirrors.mirrored_regions import VERSIONING, mirror, work
from tests.simulation.regions.sites import key_of


def undo(us, eu):
    [wave] = eu.api("GET", "held-deletes/")["results"]
    eu.api("POST", f"held-deletes/{wave['name']}/reject/")
    work(us, eu), work(us, eu)
    return str(eu.api("GET", "held-deletes/"))


def test_version_that_would_hide_a_readable_one_waits_for_its_key(us, eu):
    us.put("files", VERSIONING, {"versioning": ""}), us.put("files/a", "older"), create(us)
    version = {"versionId": put(us).headers["x-amz-version-id"]}
    mirror(us, eu), work(us, eu)
    us.api("POST", f"{PAY}disable/"), us.s3(key_of("alice"), "DELETE", "/files/a", version)
    work(us, eu)

    assert "such as a. The encryption key is disabled" in undo(us, eu)
    assert us.get("files/a") == eu.get("files/a") == "older"

    us.api("POST", f"{PAY}enable/"), undo(us, eu)
    assert us.get("files/a") == eu.get("files/a") == "text"
