"""An object outlasts its `async` overwrite until that has its copies, and returns if it is lost."""

import pytest

from cluster import selectors as cluster
from replication.models import ReplacedObject
from replication.regions.connections.region_writes import S3Options, save_s3_region
from rs3gw.common import clock
from rs3gw.s3.tiers import transition_job
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods
from tests.simulation.regions.body_life.disk_region import SMALL_BYTES
from tests.simulation.regions.body_life.storage_nodes import REBUILD_AFTER_SECONDS, hash_of
from tests.simulation.regions.sites import SECRET

OLD, NEW, NEWER = (word * SMALL_BYTES for word in ("old", "new", "newer"))
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOCKING = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "</ObjectLockConfiguration>"
)
HOLD = "<LegalHold><Status>ON</Status></LegalHold>"
BLUE = "<Tagging><TagSet><Tag><Key>colour</Key><Value>blue</Value></Tag></TagSet></Tagging>"
TRANSITION = (
    "<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix></Prefix><Transition>"
    "<Days>0</Days><StorageClass>COLD</StorageClass></Transition></Rule></LifecycleConfiguration>"
)


@pytest.fixture
def region(region_with_disks):
    return region_with_disks(1, 1, 1)


def put(region, text, **named):
    assert region.s3("PUT", "a", body=text, **named).status == 200


def put_safely(region, text, **named):
    put(region, text, **named)
    region.wait(5)


def answers(region):
    found = (region.s3("GET", "a", node=node) for node in region.up)
    return {one.body.decode() if one.status == 200 else one.status for one in found}


def write_and_die(region, *texts):
    """Let the first node write, and die when clients' reads have fetched only its events."""
    writer, *others = region.nodes
    for text in texts:
        if text is None:
            assert region.s3("DELETE", "a").status == 204
        else:
            put(region, text)
        for node in others:
            region.s3("HEAD", "a", node=node)
    region.stop(writer)
    region.wait_for(lambda: failed_nodes(others[0]) == 1)
    assert answers(region) == {503}
    return writer


def failed_nodes(node):
    with node.entered():
        return cluster.health().failed_nodes


def remove(region, node):
    region.up[0].api("POST", f"cluster/nodes/{node.name}/leave", {"is_forced": True})


def keeps_nothing(region):
    def has_rows(node):
        with node.entered():
            return ReplacedObject.objects.exists()

    return not any(map(has_rows, region.up))


@pytest.mark.parametrize(
    ("old", "writes", "has_versions"),
    [(OLD, [NEW], False), (OLD, [NEW, NEWER], False), ("small", [NEW], False), (OLD, [NEW], True)],
    ids=["once", "twice", "a small object", "with versions"],
)
def test_object_returns_when_the_node_of_its_successor_is_removed(
    region, old, writes, has_versions
):
    if has_versions:
        assert region.s3("PUT", "", {"versioning": ""}, body=VERSIONING).status == 200
    put_safely(region, old, headers={"x-amz-meta-colour": "red"})
    writer = write_and_die(region, *writes)
    remove(region, writer)
    region.wait_for(lambda: answers(region) == {old})
    assert region.s3("HEAD", "a").headers["x-amz-meta-colour"] == "red"
    assert region.up[0].api("GET", "conflicts/")["results"] == []


def test_object_returns_with_its_lock_and_its_latest_tags(region):
    assert region.s3("PUT", "", {"versioning": ""}, body=VERSIONING).status == 200
    assert region.s3("PUT", "", {"object-lock": ""}, body=LOCKING).status == 200
    put_safely(region, OLD, headers={"x-amz-tagging": "colour=red"})
    assert region.s3("PUT", "a", {"tagging": ""}, body=BLUE).status == 200
    assert region.s3("PUT", "a", {"legal-hold": ""}, body=HOLD).status == 200
    region.wait(2)
    remove(region, write_and_die(region, NEW))
    region.wait_for(lambda: answers(region) == {OLD})
    assert b"blue" in region.s3("GET", "a", {"tagging": ""}).body
    assert region.s3("HEAD", "a").headers["x-amz-object-lock-legal-hold"] == "ON"


def test_object_does_not_return_into_a_bucket_that_was_made_again(region):
    put_safely(region, OLD)
    writer = write_and_die(region, NEW)
    assert region.s3("DELETE", "a").status == 204
    remove(region, writer)
    region.wait_for(lambda: region.s3("DELETE", "").status == 204)
    assert region.s3("PUT", "").status == 200
    region.wait_for(lambda: keeps_nothing(region))
    assert answers(region) == {404}


def test_node_under_maintenance_loses_no_write_and_the_old_files_go_later(region):
    put_safely(region, OLD)
    writer = write_and_die(region, NEW)
    region.up[0].api("POST", f"cluster/nodes/{writer.name}/maintenance", {})
    pass_grace_periods(region)
    assert answers(region) == {503} and region.files_with(hash_of(OLD.encode()))
    region.start(writer)
    pass_grace_periods(region)
    assert answers(region) == {NEW}
    assert keeps_nothing(region) and not region.files_with(hash_of(OLD.encode()))


@pytest.mark.parametrize("later", [None, NEWER], ids=["unchanged", "written again"])
def test_write_of_a_node_that_was_given_up_takes_back_only_an_unchanged_key(region, later):
    put_safely(region, OLD)
    writer = write_and_die(region, NEW)
    clock.sleep(REBUILD_AFTER_SECONDS)
    region.wait_for(lambda: answers(region) == {OLD})
    if later:
        put_safely(region, later)
    region.start(writer)
    region.wait_for(lambda: keeps_nothing(region))
    assert answers(region) == {later or NEW}


def test_deleted_object_does_not_return(region):
    put_safely(region, OLD)
    remove(region, write_and_die(region, NEW, None, NEWER))
    region.wait(5)
    assert answers(region) <= {500, 503}
    assert keeps_nothing(region)


def test_erased_version_does_not_return(region):
    assert region.s3("PUT", "", {"versioning": ""}, body=VERSIONING).status == 200
    put_safely(region, OLD)
    version = region.s3("HEAD", "a").headers["x-amz-version-id"]
    writer = write_and_die(region, NEW)
    assert region.s3("DELETE", "a", {"versionId": version}).status == 204
    remove(region, writer)
    region.wait(5)
    assert answers(region) <= {500, 503}
    assert keeps_nothing(region)


def test_object_returns_from_a_storage_class(region, class_copies, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    settings.RS3GW_LIFECYCLE_DAY_SECONDS, settings.RS3GW_BLOB_GRACE_SECONDS = 1, 0

    def has_moved():
        for node in region.up:
            with node.entered():
                transition_job.start()
        return class_copies and not region.files_with(hash_of(OLD.encode()))

    put_safely(region, OLD)
    with region.up[0].entered():
        options = S3Options(access_key="key", secret_key=SECRET)
        save_s3_region(name="far", endpoints=["http://127.0.0.1:9"], options=options)
    cold = {"name": "COLD", "endpoint": "far", "bucket": "cold"}
    region.up[0].api("POST", "storage-classes/", cold)
    assert region.s3("PUT", "", {"lifecycle": ""}, body=TRANSITION).status == 200
    region.wait_for(has_moved)
    assert region.s3("DELETE", "", {"lifecycle": ""}).status == 204
    region.wait(2)
    remove(region, write_and_die(region, NEW))
    region.wait_for(lambda: not has_moved() and answers(region) == {OLD})
