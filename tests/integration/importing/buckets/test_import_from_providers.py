"""Importing a bucket with all its data from every provider."""

import pytest

from replication.regions.s3_endpoints.core import SIDECAR_KEY
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core.import_plan import Options
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.import_steps import entry_of, put_large, read, run_import
from tests.integration.replication.regions.s3_endpoints.standins import PROVIDERS

CROWDED = {"notes": "n" * 1945}


@pytest.mark.parametrize("name", PROVIDERS)
def test_bucket_is_imported_from_every_provider(connect, name):
    far = connect(name)
    far.put("copied", b"hello", metadata={"color": "blue"})
    far.put("crowded", b"crowded", metadata=CROWDED)
    far.send()
    assert any(SIDECAR_KEY.fullmatch(key) for key in far.server.keys("photos"))
    far.name = "photos"
    large, _ = put_large(far, "large")
    job = import_jobs.start(
        bucket="here", region="far", options=Options(source="photos"), author="ann"
    )
    # These providers have entity tags that are no MD5: of all objects, and of those in parts.
    unverified = {"amazon with KMS": 3, "GCS": 1}.get(name)
    causes = {"copied, but not verified": unverified} if unverified else {}
    assert (run_import(job).phase, job.causes, job.left) == ("ready", causes, 0)
    import_jobs.finish(job, author="ann")
    assert (run_import(job).state, job.causes, job.repaired) == ("done", causes, 0)
    assert (read("copied"), read("crowded"), read("large")) == (b"hello", b"crowded", large)
    assert entry_of("copied").headers.metadata == {"color": "blue"}
    assert entry_of("crowded").headers.metadata == CROWDED
    assert set(ObjectVersion.objects.filter(bucket__name="here").values_list("key", flat=True)) == {
        "copied",
        "crowded",
        "large",
    }


def test_corrupt_large_download_is_fetched_again(connect):
    far = connect("amazon")
    far.server.buckets["photos"] = {}
    far.name = "photos"
    large, tag = put_large(far, "large")
    far.server.garbled = ["large"]
    job = import_jobs.start(
        bucket="here", region="far", options=Options(source="photos"), author="ann"
    )
    assert run_import(job).causes == {"cannot be read there": 1}
    assert read("large") is None
    import_jobs.finish(job, author="ann")
    assert run_import(job).state == "done"
    assert (read("large"), entry_of("large").etag) == (large, tag)


def test_key_that_cannot_be_stored_here_makes_the_import_incomplete(connect):
    far = connect("amazon")
    far.put("a", b"hello")
    far.send()
    objects = far.server.buckets["photos"]
    objects["k" * 1025] = objects["a"]
    job = import_jobs.start(
        bucket="here", region="far", options=Options(source="photos"), author="ann"
    )
    assert run_import(job).causes == {"its key is not allowed here": 1}
    assert "except 1 that cannot be copied" in import_jobs.operator_advice(job)
    import_jobs.finish(job, author="ann")
    assert run_import(job).outcome == "incomplete"
