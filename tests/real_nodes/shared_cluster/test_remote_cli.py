"""The command line for a node elsewhere, as a process of its own."""

import json


def test_cli_logs_in_and_queries_remote_node(cluster, east, laptop, tmp_path):
    env = {"RS3GW_URL": east[0]["s3_url"], "RS3GW_TOKEN_FILE": str(tmp_path / "token")}
    user, password = cluster.report["admin_user"], cluster.report["admin_password"]
    login = laptop(f"rs3gw login --user {user} <<< '{password}'", **env)
    assert login.returncode == 0, login.stderr
    assert password not in login.stdout + login.stderr

    assert json.loads(laptop("rs3gw status --json", **env).stdout)["region"] == "us-east-1"
    assert len(laptop("rs3gw nodes", **env).stdout.splitlines()) == 1 + len(east)

    (tmp_path / "region.yaml").write_text("buckets: {from-a-laptop: {}}")
    assert laptop("rs3gw config plan region.yaml", **env).returncode == 2
    refused = laptop("rs3gw config apply region.yaml < /dev/null", **env)
    assert (refused.returncode, "--yes" in refused.stderr) == (1, True)
    assert laptop("rs3gw config apply region.yaml --yes", **env).returncode == 0
    assert laptop("rs3gw config plan region.yaml", **env).returncode == 0

    cluster.s3(east[0]).put_object(Bucket="from-a-laptop", Key="a", Body=b"x")
    assert east[0]["node_id"] in laptop("rs3gw trace from-a-laptop a", **env).stdout
    missing = laptop("rs3gw trace no-such-bucket a", **env)
    assert missing.returncode == 1
    assert missing.stderr == "Error: The bucket 'no-such-bucket' does not exist.\n"
