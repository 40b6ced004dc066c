"""An object's replication status, as reported by every node of both regions."""

import json

from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until

SECONDS = 60


def status(s3, bucket, key="a"):
    """Return what HEAD says of the replication of a key, None while there is no such key."""
    try:
        headers = s3.head_object(Bucket=bucket, Key=key)["ResponseMetadata"]["HTTPHeaders"]
    except ClientError:
        return None
    return headers.get("x-amz-replication-status", "")


def replicate(s3, bucket):
    """Let a bucket go to eu-west-1, as any S3 client does it."""
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {
        "ID": "all",
        "Priority": 1,
        "Filter": {"Prefix": ""},
        "Status": "Enabled",
        "DeleteMarkerReplication": {"Status": "Enabled"},
        "Destination": {"Bucket": f"arn:aws:s3:::{bucket}"},
    }
    configuration = {"Role": "arn:aws:iam::1:role/r", "Rules": [rule]}
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration=configuration)


def test_replication_status_is_pending_until_replicated(cluster, east, west, bucket):
    clients = [cluster.s3(node) for node in east]
    s3 = clients[0]
    s3.put_object(Bucket=bucket, Key="before", Body=b"no rule yet")
    assert status(s3, bucket, "before") == ""
    replicate(s3, bucket)
    s3.put_object(Bucket=bucket, Key="a", Body=b"one")
    for client in clients:
        wait_until(lambda c=client: status(c, bucket) == "COMPLETED", SECONDS, "all nodes know")
    assert status(cluster.s3(west), bucket) == "REPLICA"

    cluster.kill(west["node_id"])
    s3.put_object(Bucket=bucket, Key="a", Body=b"two")
    for client in clients:
        wait_until(lambda c=client: status(c, bucket) == "PENDING", SECONDS, "it waits")
    last = east[-1]["node_id"]
    found = json.loads(cluster.manage(last, "trace", bucket, "a", "--json"))
    everywhere = f"On {len(east)} of {len(east)} nodes."
    silent = f"{everywhere} eu-west-1 does not answer; the newest "
    assert found["verdict"].startswith(silent), found["verdict"]

    cluster.restart(west["node_id"])
    for client in clients:
        wait_until(lambda c=client: status(c, bucket) == "COMPLETED", SECONDS, "all nodes know")
    there = cluster.s3(west)
    wait_until(lambda: status(there, bucket) == "REPLICA", SECONDS, "the copy is one")
    found = json.loads(cluster.manage(last, "trace", bucket, "a", "--json"))
    assert found["verdict"] == f"{everywhere} eu-west-1 has it."
    assert [rule["is_chosen"] for rule in found["rules"] if rule["rule"] == f"{bucket}:all"] == [
        True
    ]


def test_archive_configured_in_one_region_receives_writes_of_both(cluster, east, west, bucket):
    there, here = cluster.s3(west), cluster.s3(east[0])
    there.create_bucket(Bucket=bucket)
    shares = {"shares": ["regions", "rules"]}
    cluster.api(west, "PUT", "/api/regions/us-east-1/shares/", shares)
    keys = {name: cluster.report[name] for name in ("access_key", "secret_key")}
    archive = {"name": "archive", "kind": "s3", "endpoints": [west["s3_url"]], **keys}
    cluster.api(west, "POST", "/api/regions/", archive)
    rule = {"name": "keep", "bucket": bucket, "region": "archive", "destination_bucket": "old"}
    cluster.api(west, "POST", "/api/rules/", rule)
    answer = cluster.api(east[0], "PUT", "/api/regions/eu-west-1/shares/", shares)
    assert answer["problem"] == ""

    def homes(node):
        path = "/api/regions/?kind=s3"
        return [region["home"] for region in cluster.api(node, "GET", path)["results"]]

    for node in east:
        wait_until(lambda n=node: homes(n) == ["eu-west-1"], SECONDS, "all nodes know the archive")
    there.put_object(Bucket=bucket, Key="west", Body=b"1")
    here.put_object(Bucket=bucket, Key="east", Body=b"2")
    for key in ("west", "east"):
        wait_until(lambda k=key: status(there, "old", k) is not None, SECONDS, f"{key} is kept")

    cluster.api(west, "PUT", "/api/regions/us-east-1/shares/", {"shares": []})
    for node in east:
        wait_until(lambda n=node: homes(n) == [""], SECONDS, "the archive is each region's own")
    for node in (east[0], west):
        cluster.api(node, "DELETE", "/api/rules/keep/")
        cluster.api(node, "DELETE", "/api/regions/archive/")


def test_replica_bucket_survives_deletion_of_source_bucket(cluster, east, west, bucket):
    here, there = cluster.s3(east[0]), cluster.s3(west)
    replicate(here, bucket)
    version = here.put_object(Bucket=bucket, Key="a", Body=b"one")["VersionId"]
    wait_until(lambda: status(there, bucket) == "REPLICA", SECONDS, "the copy is there")
    here.delete_object(Bucket=bucket, Key="a", VersionId=version)
    here.delete_bucket(Bucket=bucket)

    # What is written after it has arrived: so the delete would have, too.
    here.create_bucket(Bucket=bucket)
    here.put_object(Bucket=bucket, Key="b", Body=b"two")
    wait_until(lambda: status(there, bucket, "b") == "REPLICA", SECONDS, "the rule was resumed")
    assert there.get_object(Bucket=bucket, Key="a", VersionId=version)["Body"].read() == b"one"
    wait_until(lambda: status(here, bucket, "b") == "COMPLETED", SECONDS, "the source knows")

    for listed in there.list_object_versions(Bucket=bucket)["Versions"]:
        there.delete_object(Bucket=bucket, Key=listed["Key"], VersionId=listed["VersionId"])
    there.delete_bucket(Bucket=bucket)
    assert here.get_object(Bucket=bucket, Key="b")["Body"].read() == b"two"
