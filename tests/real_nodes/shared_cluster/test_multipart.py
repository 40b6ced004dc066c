"""The parts of one upload come to several nodes, as behind a load balancer."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import body_of, read

MIB = 2**20
SECONDS = 90


def _code(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]["Code"]


def _wait_for_bucket(cluster, nodes, bucket):
    for node in nodes:
        s3 = cluster.s3(node)
        wait_until(lambda s3=s3: read(s3, bucket, "none") is None, 10, "the bucket")


def test_parts_on_three_nodes_become_one_object(cluster, east, bucket):
    first, second, third = (cluster.s3(node) for node in east)
    _wait_for_bucket(cluster, east, bucket)
    here = {"Bucket": bucket, "Key": "scattered"}
    upload = first.create_multipart_upload(
        **here, Metadata={"a": "b"}, ChecksumAlgorithm="XXHASH3"
    )["UploadId"]
    here["UploadId"] = upload
    bodies = [body_of(f"part {n}", 5 * MIB) for n in range(3)] + [b"the small end"]
    sent = []
    for number, (s3, body) in enumerate(
        zip((second, third, first, third), bodies, strict=True), start=1
    ):
        # The first try of each part went to another node; the later one counts.
        (third if s3 is first else first).upload_part(
            **here, PartNumber=number, Body=b"old", ChecksumAlgorithm="XXHASH3"
        )
        answer = s3.upload_part(**here, PartNumber=number, Body=body, ChecksumAlgorithm="XXHASH3")
        sent.append({"PartNumber": number, "ETag": answer["ETag"]})
    for s3 in (first, second, third):
        listed = s3.list_parts(**here)["Parts"]
        assert [(p["PartNumber"], p["ETag"]) for p in listed] == [
            (p["PartNumber"], p["ETag"]) for p in sent
        ]
        uploads = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
        assert [u["UploadId"] for u in uploads] == [upload]
    space = cluster.api(east[1], "GET", f"/api/buckets/{bucket}/space/")["open_uploads"]
    assert (space["count"], space["size_bytes"] // MIB) == (1, 15)
    done = second.complete_multipart_upload(**here, MultipartUpload={"Parts": sent})
    whole = b"".join(bodies)
    for s3 in (first, second, third):
        wait_until(lambda s3=s3: read(s3, bucket, "scattered") == whole, SECONDS, "the object")
        head = s3.head_object(Bucket=bucket, Key="scattered", ChecksumMode="ENABLED")
        assert head["Metadata"] == {"a": "b"}
        assert head["ChecksumXXHASH3"] == done["ChecksumXXHASH3"]
        assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
        again = s3.complete_multipart_upload(**here, MultipartUpload={"Parts": sent})
        assert again["ETag"] == done["ETag"]
        assert _code(s3.upload_part, **here, PartNumber=1, Body=b"late") == "NoSuchUpload"


def test_completing_node_enforces_upload_precondition(cluster, east, bucket):
    first, second, _ = (cluster.s3(node) for node in east)
    _wait_for_bucket(cluster, east, bucket)
    here = {"Bucket": bucket, "Key": "only once"}

    def add_condition(request, **_):
        request.headers["If-None-Match"] = "*"

    first.meta.events.register("before-sign.s3.CreateMultipartUpload", add_condition)
    upload = here | {"UploadId": first.create_multipart_upload(**here)["UploadId"]}
    first.meta.events.unregister("before-sign.s3.CreateMultipartUpload", add_condition)
    etag = second.upload_part(**upload, PartNumber=1, Body=b"late")["ETag"]
    second.put_object(**here, Body=b"early")
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    code = _code(second.complete_multipart_upload, **upload, MultipartUpload=parts)
    assert (code, read(second, bucket, "only once")) == ("PreconditionFailed", b"early")
    second.abort_multipart_upload(**upload)


def test_upload_is_aborted_from_another_node(cluster, east, bucket):
    first, second, third = (cluster.s3(node) for node in east)
    _wait_for_bucket(cluster, east, bucket)
    here = {"Bucket": bucket, "Key": "given up"}
    here["UploadId"] = first.create_multipart_upload(**here)["UploadId"]
    second.upload_part(**here, PartNumber=1, Body=b"x")
    third.abort_multipart_upload(**here)
    for s3 in (first, second, third):
        assert _code(s3.list_parts, **here) == "NoSuchUpload"
        assert _code(s3.upload_part, **here, PartNumber=2, Body=b"y") == "NoSuchUpload"


def test_upload_listing_covers_all_nodes(cluster, east, bucket):
    clients = [cluster.s3(node) for node in east]
    _wait_for_bucket(cluster, east, bucket)
    keys = ["a/1", "a/2", "b", "b", "c/1", "d"]
    begun = [
        (key, clients[i % 3].create_multipart_upload(Bucket=bucket, Key=key)["UploadId"])
        for i, key in enumerate(keys)
    ]
    for s3 in clients:
        pages = s3.get_paginator("list_multipart_uploads").paginate(
            Bucket=bucket, PaginationConfig={"PageSize": 2}
        )
        found = [(item["Key"], item["UploadId"]) for page in pages for item in page["Uploads"]]
        assert found == sorted(begun)
        page = s3.list_multipart_uploads(Bucket=bucket, Delimiter="/", MaxUploads=2)
        assert [group["Prefix"] for group in page["CommonPrefixes"]] == ["a/"]
        assert [item["Key"] for item in page["Uploads"]] == ["b"]
        assert page["IsTruncated"] is True


def test_completing_at_all_nodes_at_once_makes_one_object(cluster, east, bucket):
    clients = [cluster.s3(node) for node in east]
    _wait_for_bucket(cluster, east, bucket)
    here = {"Bucket": bucket, "Key": "raced"}
    here["UploadId"] = clients[0].create_multipart_upload(**here)["UploadId"]
    bodies = [body_of(f"raced {n}", 5 * MIB) for n in range(3)]
    sent = []
    for number, (s3, body) in enumerate(zip(clients, bodies, strict=True), start=1):
        tag = s3.upload_part(**here, PartNumber=number, Body=body)["ETag"]
        sent.append({"PartNumber": number, "ETag": tag})

    def complete(s3):
        try:
            return s3.complete_multipart_upload(**here, MultipartUpload={"Parts": sent})["ETag"]
        except ClientError as error:
            # One that finds another at it is told to try again.
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 503
            return None

    def completed(s3):
        return wait_until(lambda: complete(s3), SECONDS, "the completion is answered")

    with ThreadPoolExecutor(3) as pool:
        assert len(set(pool.map(completed, clients))) == 1
    for s3 in clients:
        wait_until(lambda s3=s3: read(s3, bucket, "raced") == b"".join(bodies), SECONDS, "it")
        assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def _begin(s3, bucket, key):
    here = {"Bucket": bucket, "Key": key}
    return here | {"UploadId": s3.create_multipart_upload(**here)["UploadId"]}


def _with_part(s3, upload, body):
    """Send the only part, and return the arguments that complete the upload."""
    tag = s3.upload_part(**upload, PartNumber=1, Body=body)["ETag"]
    return upload | {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": tag}]}}


def test_uploads_go_on_without_the_node_that_took_their_requests(cluster, east, bucket):
    failing, other, _ = (cluster.s3(node) for node in east)
    _wait_for_bucket(cluster, east, bucket)
    body = body_of(bucket, 100_000)
    only_begun = _begin(failing, bucket, "only begun") | {"PartNumber": 1, "Body": b"x"}
    has_all = _with_part(failing, _begin(failing, bucket, "has all"), body)

    cluster.kill(east[0]["node_id"])
    other.upload_part(**only_begun)
    done = other.complete_multipart_upload(**has_all)
    assert read(other, bucket, "has all") == body

    cluster.restart(east[0]["node_id"])
    wait_until(
        lambda: "Uploads" not in failing.list_multipart_uploads(Bucket=bucket, Prefix="has all"),
        SECONDS,
        "the node that was away drops the upload",
    )
    assert failing.complete_multipart_upload(**has_all)["ETag"] == done["ETag"]
