"""The demo, and the commands of the README on it."""

import json
import os
import re
import shutil

import pytest

from tests.helpers.nodes.cluster import ROOT, wait_until
from tests.helpers.nodes.demo import Demo

README = ROOT / "README.md"
SECONDS = 60
SAMPLES = {"sample-documents", "sample-orders", "sample-sensors"}


@pytest.fixture(scope="module")
def demo():
    with Demo() as running:
        yield running


def keys_in(demo, node, bucket):
    return {row["Key"] for row in demo.s3(node).list_objects_v2(Bucket=bucket).get("Contents", [])}


def contents_of(demo, node, bucket):
    return {row["ETag"] for row in demo.s3(node).list_objects_v2(Bucket=bucket).get("Contents", [])}


def wait_for_a_write(demo, node, bucket):
    before = contents_of(demo, node, bucket)
    wait_until(lambda: contents_of(demo, node, bucket) - before, SECONDS, f"a write to {bucket}")


def wait_until_green(demo, node):
    with demo.log_in(node) as session:

        def is_green():
            return 'class="verdict tone-ok"' in session.get(node["admin_url"], timeout=90).text

        try:
            wait_until(is_green, SECONDS, f"a green overview on {node['node_id']}")
        except AssertionError as error:
            error.add_note(f"Its findings: {demo.api(node, 'GET', '/api/overview')['findings']}")
            raise


def test_demo_regions_have_sample_data_and_healthy_overview(demo):
    assert "not confirmed" not in demo.output
    for node in (demo.node("us-east-1-1"), demo.node("eu-west-1-1")):
        assert {row["Name"] for row in demo.s3(node).list_buckets()["Buckets"]} >= SAMPLES
        assert "welcome.txt" in keys_in(demo, node, "sample-documents")
        [mirror] = demo.api(node, "GET", "/api/mirrors/")["results"]
        assert set(mirror["buckets"]["copied"]["names"]) == SAMPLES
        wait_until_green(demo, node)
        assert demo.api(node, "GET", "/api/overview")["level"] == "ok"
    east = demo.nodes[0]
    assert demo.api(east, "GET", "/api/buckets/sample-documents/history/")["days"] == 30
    versions = demo.s3(east).list_object_versions(Bucket="sample-documents", Prefix="notes/")
    assert (len(versions["Versions"]), len(versions["DeleteMarkers"])) == (4, 1)


def test_writes_keep_arriving_at_the_standby(demo):
    wait_for_a_write(demo, demo.node("eu-west-1-1"), "sample-sensors")
    wait_for_a_write(demo, demo.node("eu-west-1-1"), "sample-orders")


def test_sample_rule_copies_only_the_logs(demo):
    east, west = demo.node("us-east-1-1"), demo.node("eu-west-1-1")
    wait_for_a_write(demo, west, "sample-logs")
    assert "debug/about.txt" in keys_in(demo, east, "sample-logs")
    assert {key.split("/")[0] for key in keys_in(demo, west, "sample-logs")} == {"logs"}
    rule = demo.api(east, "GET", "/api/rules/sample-logs-to-eu-west-1/")
    assert (rule["effect"], rule["bandwidth_bytes_per_second"]) == ("full", 200 * 1024)


def test_overview_names_the_limit_that_delays_the_logs(demo):
    east, west = demo.node("us-east-1-1"), demo.node("eu-west-1-1")
    # A minute and a half at the limit.
    demo.s3(east).put_object(Bucket="sample-logs", Key="logs/large", Body=os.urandom(18 * 2**20))

    with demo.log_in(east) as session:
        wait_until(
            lambda: "limit of 200.0 KiB/s slows" in session.get(east["admin_url"], timeout=90).text,
            SECONDS,
            "the overview names the limit",
        )

    wait_for_a_write(demo, west, "sample-orders")
    assert "logs/large" not in keys_in(demo, west, "sample-logs")
    limit = {"scope": "rule", "name": "sample-logs-to-eu-west-1"}
    demo.api(east, "POST", "/api/bandwidth/lift", limit)
    wait_until(lambda: "logs/large" in keys_in(demo, west, "sample-logs"), SECONDS, "it arrives")


def test_printed_activation_line_enables_management_commands(demo):
    [line] = re.findall(r"^ +(source .*)$", demo.output, re.MULTILINE)
    assert "3 of 3 nodes are healthy" in demo.shell(f"{line}\nrs3gw cluster_status")


def test_only_the_owner_can_read_scripts_and_secrets(demo):
    files = [*demo.directory.glob("activate*"), *demo.directory.glob("secrets/*")]
    assert {file.stat().st_mode & 0o077 for file in files} == {0}


def test_commands_of_the_readme_work_as_written(demo):
    section = README.read_text().split("## Run it")[1].split("\n## ")[0]
    start, *blocks = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    assert start.startswith("make run")
    shutil.copy(README, demo.folder)

    printed = demo.shell("".join(blocks))

    assert re.search(rf" {README.stat().st_size} logs/today.md$", printed, re.MULTILINE)
    assert keys_in(demo, demo.node("eu-west-1-1"), "app") == {"logs/today.md"}


def test_status_urls_of_the_manual_need_no_login(demo):
    manual = (ROOT / "docs/reference/demo.md").read_text()
    lines = re.findall(r"^curl http://localhost:9000/api/cluster/\w+$", manual, re.MULTILINE)

    answers = [json.loads(demo.shell(line.replace("9000", str(demo.base_port)))) for line in lines]

    status, nodes, replication = answers
    assert status["health"]["total_nodes"] == len(nodes["nodes"]) == 3
    assert replication["lanes"]


def test_killed_node_catches_up_as_the_manual_says(demo):
    section = (ROOT / "docs/reference/demo.md").read_text().split("## Kill a node")[1]
    script = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[0]
    # On a busy machine, "not yet" is a right answer to this question.
    script = script.replace("rs3gw sync ", "until rs3gw sync; do sleep 1; done ")
    shutil.copy(README, demo.folder)

    demo.shell(f"source .demo/activate\n{script}")

    restarted = demo.node("us-east-1-3")
    wait_until(
        lambda: keys_in(demo, restarted, "photos") == {"README.md"},
        SECONDS,
        "the restarted node catches up",
    )


def test_demo_passes_failover_drill(demo):
    assert "passed" in demo.shell("source .demo/activate\nrs3gw drill")


def test_demo_writes_continue_after_first_node_is_killed(demo):
    demo.kill("us-east-1-1")
    wait_for_a_write(demo, demo.node("us-east-1-2"), "sample-sensors")


def test_demo_restart_keeps_user_changes(demo):
    node = demo.node("us-east-1-2")
    demo.s3(node).delete_object(Bucket="sample-documents", Key="welcome.txt")
    assert demo.interrupt() == 0
    assert {node["state"] for node in demo.status()["nodes"]} == {"stopped"}

    demo.start("--no-writes")

    assert "keeps writing" not in demo.output
    assert "welcome.txt" not in keys_in(demo, node, "sample-documents")
    wait_until_green(demo, node)
