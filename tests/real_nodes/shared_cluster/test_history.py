"""A copy with history outlasts the deletion of all versions at its source."""

import json
from datetime import timedelta

from click.testing import CliRunner

from rs3gw.command_line.commands import remote
from rs3gw.common import clock
from rs3gw.storage.core.bucket_name_rules import point_in_time_name
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.command_line_clients import AwsCli, Rclone, S3cmd
from tests.helpers.nodes.objects import list_all, read

SECONDS = 60


def test_deleted_versions_can_be_downloaded_and_restored(cluster, east, west, tmp_path):
    source, report = cluster.s3(west), cluster.report
    copies = [cluster.s3(node) for node in east]
    env = {"RS3GW_URL": east[0]["s3_url"], "RS3GW_TOKEN_FILE": str(tmp_path / "token")}

    def rs3gw(line, typed=None):
        done = CliRunner().invoke(remote, line, input=typed, env=env)
        assert done.exit_code == 0, done.output
        return done.stdout

    source.create_bucket(Bucket="vault")
    source.put_bucket_versioning(Bucket="vault", VersioningConfiguration={"Status": "Enabled"})
    rule = {"name": "vault", "bucket": "vault", "region": "us-east-1"}
    cluster.api(west, "POST", "/api/rules/", rule)
    # aws-cli would not download what it takes for archived.
    good = source.put_object(Bucket="vault", Key="up/a", Body=b"good", StorageClass="GLACIER")
    wait_until(lambda: all(list_all(s3, "vault") for s3 in copies), SECONDS, "the copy arrives")
    rs3gw(f"login --user {report['admin_user']}", report["admin_password"])
    rs3gw("buckets keep-history vault 30 --delete-older true")
    assert json.loads(rs3gw("buckets history vault --json"))["delete_older"] is True
    assert "vault" in rs3gw("buckets health")
    wait_until(
        lambda: all(cluster.api(one, "GET", "/api/buckets/vault/history/")["days"] for one in east),
        SECONDS,
        "all nodes keep history",
    )
    moment = clock.utcnow().replace(microsecond=0) + timedelta(seconds=1)
    wait_until(lambda: clock.utcnow() > moment + timedelta(seconds=0.1), SECONDS, "time passes")

    source.put_object(Bucket="vault", Key="up/a", Body=b"encrypted")
    source.delete_object(Bucket="vault", Key="up/a", VersionId=good["VersionId"])
    source.put_object(Bucket="vault", Key="up/note", Body=b"pay")
    for s3 in copies:
        wait_until(lambda c=s3: read(c, "vault", "up/note"), SECONDS, "the changes arrive")

    for kind in (AwsCli, Rclone, S3cmd):
        folder = tmp_path / kind.__name__
        folder.mkdir()
        kind(east[1], report, tmp_path).download(point_in_time_name("vault", moment), folder)
        assert {path.name: path.read_bytes() for path in folder.iterdir()} == {"a": b"good"}
    rs3gw(f"buckets restore vault --as-of {moment:%FT%TZ} --prefix up/ --delete-newer true")
    wait_until(lambda: list_all(copies[1], "vault") == {"up/a": 4}, SECONDS, "the job restores it")
