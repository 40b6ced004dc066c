"""A mirror on real nodes: the whole standby is restored from backups, and catches up by itself."""

from tests.probe.cluster import wait_until

EAST, WEST = "us-east-1", "eu-west-1"
SECONDS = 90


def keys(s3):
    if not s3.list_buckets()["Buckets"]:
        return set()
    return {entry["Key"] for entry in s3.list_objects_v2(Bucket="photos").get("Contents", [])}


def test_restored_standby_gets_the_later_changes(clusters, tmp_path):
    cluster = clusters.get(topology=f"{EAST}:1,{WEST}:1", mode="async")
    east, west = cluster.nodes
    at_east, at_west, standby = cluster.s3(east), cluster.s3(west), west["node_id"]
    key, backup = tmp_path / "key", str(tmp_path / "backup")
    key.write_text("only for this test, and long enough")

    at_east.create_bucket(Bucket="photos")
    at_east.put_object(Bucket="photos", Key="old", Body=b"text")
    cluster.api(east, "POST", "/api/mirrors/", {"region": WEST})
    cluster.api(west, "POST", f"/api/mirrors/{EAST}/accept")
    wait_until(lambda: keys(at_west) == {"old"}, SECONDS, "the bucket is copied")
    cluster.manage(standby, "backup", "create", backup, "--with-bodies", "--key-file", str(key))
    at_east.put_object(Bucket="photos", Key="new", Body=b"text")
    at_east.delete_object(Bucket="photos", Key="old")
    wait_until(lambda: keys(at_west) == {"new"}, SECONDS, "the changes are copied")

    cluster.command("down", "--node", standby)
    cluster.manage(standby, "backup", "restore", backup, "--replace", "--key-file", str(key))
    cluster.restart(standby)
    assert keys(at_west) == {"old"}
    cluster.api(west, "POST", "/api/confirmation", {"force": True})
    assert "was restored" in str(cluster.api(west, "GET", "/api/overview"))

    def is_copied(node, other):
        return cluster.api(node, "GET", f"/api/mirrors/{other}")["buckets"]["copied"]["count"] == 1

    wait_until(lambda: is_copied(west, EAST) and is_copied(east, WEST), SECONDS, "it has caught up")
    assert keys(at_west) == {"new"}
    clusters.end()
