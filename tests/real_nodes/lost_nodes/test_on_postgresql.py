"""Two nodes on PostgreSQL in sync mode, one of which is killed."""

import os


def test_nodes_on_postgresql_replicate_and_come_back(clusters):
    cluster = clusters.get(topology="us-east-1:2", mode="sync", database="postgres")
    first, second = cluster.nodes
    one, two = cluster.s3(first), cluster.s3(second)
    one.create_bucket(Bucket="photos")
    body = os.urandom(3 * 2**20)
    one.put_object(Bucket="photos", Key="small", Body=b"hello")
    one.put_object(Bucket="photos", Key="large", Body=body)
    assert two.get_object(Bucket="photos", Key="small")["Body"].read() == b"hello"
    assert two.get_object(Bucket="photos", Key="large")["Body"].read() == body
    cluster.kill(second["node_id"])
    cluster.restart(second["node_id"])
    assert two.get_object(Bucket="photos", Key="large")["Body"].read() == body
    two.delete_object(Bucket="photos", Key="small")
    assert one.list_objects_v2(Bucket="photos")["KeyCount"] == 1
