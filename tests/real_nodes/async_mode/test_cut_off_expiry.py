"""Two members that never run at the same time: expiry, uploads and conditional writes."""

import requests

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read

B = {"Bucket": "drafts"}
RULES = [
    {
        "Status": "Enabled",
        "Filter": {"Tag": {"Key": "draft", "Value": "yes"}},
        "Expiration": {"Days": 1},
    },
    {
        "Status": "Enabled",
        "Filter": {},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
    },
]


def start_alone(cluster, node):
    cluster.start_alone(node["node_id"])
    wait_until(
        lambda: requests.get(f"{node['s3_url']}/healthz/live", timeout=5).ok, 90, "the node answers"
    )


def test_member_destroys_nothing_that_the_other_has_changed(clusters):
    settings = {"RS3GW_LIFECYCLE_DAY_SECONDS": "2"}
    cluster = clusters.get(topology="us-east-1:2", mode="async", settings=settings)
    cluster.wait_healthy()
    nodes = first, second = cluster.nodes
    one, two = map(cluster.s3, nodes)
    one.create_bucket(**B)
    for key in ("rewritten", "untagged", "untouched"):
        one.put_object(**B, Key=key, Body=b"draft", Tagging="draft=yes")
        wait_until(lambda key=key: read(two, "drafts", key) == b"draft", 60, "the draft arrives")
    one.create_multipart_upload(**B, Key="abandoned")
    upload = {**B, "Key": "parts"}
    upload["UploadId"] = one.create_multipart_upload(**upload)["UploadId"]
    etag = two.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
    upload["MultipartUpload"] = {"Parts": [{"PartNumber": 1, "ETag": etag}]}

    cluster.kill(first["node_id"])
    two.put_object(**B, Key="rewritten", Body=b"final")
    two.delete_object_tagging(**B, Key="untagged")
    two.complete_multipart_upload(**upload)
    two.put_object(**B, Key="commit", Body=b"two" * 30_000, IfNoneMatch="*")
    cluster.kill(second["node_id"])
    start_alone(cluster, first)
    wait_until(
        lambda: one.put_object(**B, Key="commit", Body=b"one" * 30_000, IfNoneMatch="*"),
        90,
        "it takes writes",
    )
    one.put_bucket_lifecycle_configuration(**B, LifecycleConfiguration={"Rules": RULES})
    wait_until(
        lambda: "Lifecycle rules wait" in str(cluster.api(first, "GET", "/api/overview")),
        90,
        "the rules are due",
    )
    assert len(one.list_multipart_uploads(**B)["Uploads"]) == 2

    cluster.restart(second["node_id"])
    for s3 in (one, two):
        wait_until(lambda s3=s3: read(s3, "drafts", "untouched") is None, 90, "a draft expires")
        kept = [read(s3, "drafts", key) for key in ("rewritten", "untagged", "parts")]
        assert kept == [b"final", b"draft", b"part"]
    wait_until(lambda: "Uploads" not in one.list_multipart_uploads(**B), 90, "the uploads end")
    for s3 in (one, two):
        s3.complete_multipart_upload(**upload)

    def waiting(node):
        return cluster.api(node, "GET", "/api/conflicts/?state=open")["results"]

    wait_until(lambda: all(map(waiting, nodes)), 60, "both have the conflict")
    one.put_object(**B, Key="commit", Body=b"later")
    [conflict] = waiting(first)
    path = f"/api/conflicts/{conflict['identity']}"
    contents = [f"{path}/content/?write={write['write']}" for write in conflict["writes"]]
    assert [cluster.request(second, "GET", url).content[:3] for url in contents] == [b"two", b"one"]
    cluster.api(first, "POST", f"{path}/dismiss/")
    wait_until(lambda: not any(map(waiting, nodes)), 60, "both have closed it")
