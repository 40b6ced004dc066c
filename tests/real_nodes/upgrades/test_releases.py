"""The data of each former release opens. `two_sites` upgrades a running mirror node by node."""

import json
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import MANAGE, LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, list_all, wait_for_bodies
from tests.helpers.nodes.released_code import (
    FORMAT_2,
    FORMAT_3,
    FORMAT_4,
    FORMAT_5,
    FORMAT_6,
    FORMAT_7,
    FORMAT_8,
    RELEASED,
    code_of,
)
from tests.helpers.nodes.shop import BUCKET, StoredData
from tests.helpers.server_process import without_settings

US, EU = "us-east-1", "eu-west-1"
INSTALL_FIRST = "Install 0.6.0"


@pytest.fixture
def start(clusters, tmp_path):
    """Return a function that starts two regions with the code of a release."""
    clusters.end()
    with ExitStack() as stack:

        def run(commit, nodes):
            manage, topology = code_of(commit, tmp_path / "code"), f"{US}:{nodes},{EU}:1"
            return stack.enter_context(LightCluster(topology=topology, mode="async", manage=manage))

        yield run


def upgrade_check(node):
    """Return the exit status of this release's `check --upgrade`, and its checks by title."""
    env = without_settings()
    command = [sys.executable, MANAGE, "check", "--upgrade", "--json"]
    done = subprocess.run(command, env=env | node["env"], capture_output=True, check=False)
    assert done.stdout, done.stderr
    return done.returncode, {check["title"]: check for check in json.loads(done.stdout)["checks"]}


def write(region, node, stored, prefix):
    """Write a small and a large object, which `stored` then expects everywhere."""
    for size_bytes in (2_000, 300_000):
        key = f"{prefix}/{size_bytes}"
        stored.bodies[key] = body_of(key, size_bytes)
        region.s3(node).put_object(Bucket=BUCKET, Key=key, Body=stored.bodies[key])


# The next test opens the data of FORMAT_5, FORMAT_6 and FORMAT_7.
@pytest.mark.parametrize(
    "commit", [RELEASED, FORMAT_2, FORMAT_3, FORMAT_4, FORMAT_8], ids=lambda one: one[:8]
)
def test_stopped_region_is_upgraded_with_its_unsent_changes(start, tmp_path, commit):
    region = start(commit, 2)
    first, *others = region.nodes
    stored = StoredData(region, first, tmp_path)
    for node in others:
        region.kill(node["node_id"])
    write(region, first, stored, "unsent")
    region.s3(first).delete_object(Bucket=BUCKET, Key="unsent/2000")
    del stored.bodies["unsent/2000"]
    region.kill()

    status, checks = upgrade_check(first)
    region.manage_file = MANAGE
    region.command("up", "--detach")

    assert status == 0
    if commit != FORMAT_8:
        assert checks[f"Release of {others[0]['node_id']}"]["verdict"] == "warning"
    stored.check({"unsent/2000"})


def test_node_works_beside_a_member_and_a_region_of_the_last_release(start, tmp_path):
    region = start(FORMAT_8, 2)
    new, old, _ = region.nodes
    stored = StoredData(region, new, tmp_path)

    region.manage_file = MANAGE
    region.restart(new["node_id"])
    write(region, new, stored, "new")
    write(region, old, stored, "old")

    for node in region.nodes:
        wait_for_bodies(region.s3(node), BUCKET, stored.bodies, 60, node["node_id"])
    for node in (new, old):
        answers = region.api(node, "GET", "/api/cluster/sync?node=all")["nodes"]
        assert [one["answer"]["older_nodes"] for one in answers] == [[], []]


@pytest.mark.parametrize("commit", [FORMAT_5, FORMAT_6, FORMAT_7], ids=lambda one: one[:8])
def test_changes_wait_for_neighbours_that_are_too_old(start, tmp_path, commit):
    region = start(commit, 2)
    new, old, far = region.nodes
    stored = StoredData(region, new, tmp_path)
    for node in (old, far):
        wait_for_bodies(region.s3(node), BUCKET, stored.bodies, 60, node["node_id"])

    status, checks = upgrade_check(new)
    assert status == 1
    for title in (old["node_id"], f"the region {EU}"):
        assert INSTALL_FIRST in checks[f"Release of {title}"]["advice"]

    region.manage_file = MANAGE
    region.start_alone(new["node_id"])

    def told():
        found = region.api(new, "GET", "/api/overview")["findings"]
        return {one["id"] for one in found if INSTALL_FIRST in json.dumps(one)}

    wait_until(lambda: told() >= {"release_too_old", "region_lost"}, 90, "both are named")
    assert INSTALL_FIRST in Path(new["data_dir"], "web.log").read_text()
    assert INSTALL_FIRST in json.dumps(region.api(new, "GET", "/api/tasks?node=all"))
    write(region, new, stored, "new")
    write(region, old, stored, "old")

    def waiting():
        failures = region.api(new, "GET", "/api/failures/")["failures"]
        return {one["destination"] for one in failures if one["cause"] == "needs_upgrade"}

    wait_until(lambda: EU in waiting(), 60, "changes wait")
    # Only an answer tells another region's release, so `far` may have taken one batch.
    assert not list_all(region.s3(old), BUCKET, "new/")
    assert not list_all(region.s3(new), BUCKET, "old/")

    for node in (old, far):
        region.restart(node["node_id"])
    stored.check()


@dataclass(frozen=True)
class Copy:
    """A rule for an account's bucket, made through S3 unless `is_by_admin`."""

    account: str
    source: str
    bucket: str
    destination: str
    is_by_admin: bool = False
    was_there_before: bool = False
    is_public: bool = False

    @property
    def target(self):
        return EU if self.source == US else US


COPIES = (
    Copy("alice", US, "photos", "photos", is_public=True),
    Copy("alice", US, "logs", "logs-copy"),
    Copy("alice", EU, "scans", "scans-copy", is_by_admin=True),
    Copy("bob", US, "chat", "chat"),
    Copy("bob", EU, "chat", "chat"),
    Copy("bob", US, "orders", "archive", is_by_admin=True, was_there_before=True),
    Copy("carol", EU, "mail", "mail", was_there_before=True, is_public=True),
)


class Accounts:
    """The accounts of `COPIES` in two regions, with their buckets and rules."""

    def __init__(self, regions):
        self._regions, self.s3 = regions, {}
        for name in (US, EU):
            node = regions.in_region(name)[0]
            for account in sorted({copy.account for copy in COPIES}):
                regions.api(node, "POST", "/api/s3-users/", {"user_id": account})
                made = regions.api(node, "POST", "/api/access-keys/", {"owner": account})
                keys = made["access_key_id"], made["secret_key"]
                self.s3[account, name] = regions.client_with(node, *keys)

    def set_up(self, copy):
        s3 = self.s3[copy.account, copy.source]
        if copy.was_there_before:
            self._create(self.s3[copy.account, copy.target], copy.destination)
        if any(
            (one.target, one.destination) == (copy.source, copy.bucket)
            for one in COPIES[: COPIES.index(copy)]
        ):
            wait_until(lambda: list_all(s3, copy.bucket), 60, f"the copy {copy.bucket} is made")
        self._create(s3, copy.bucket)
        if copy.is_public:
            statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
            statement["Resource"] = f"arn:aws:s3:::{copy.bucket}/*"
            policy = {"Version": "2012-10-17", "Statement": [statement]}
            s3.put_bucket_policy(Bucket=copy.bucket, Policy=json.dumps(policy))
        s3.put_object(Bucket=copy.bucket, Key=f"before/{copy.source}", Body=b"before")
        if copy.is_by_admin:
            rule = {"name": copy.bucket, "bucket": copy.bucket, "region": copy.target}
            rule["destination_bucket"] = copy.destination
            self._regions.api(self._regions.in_region(copy.source)[0], "POST", "/api/rules/", rule)
        else:
            self.put_replication(copy, "copy")

    @staticmethod
    def _create(s3, bucket):
        if bucket not in [one["Name"] for one in s3.list_buckets()["Buckets"]]:
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})

    def put_replication(self, copy, rule_id):
        rule = {"ID": rule_id, "Priority": 1, "Status": "Enabled", "Filter": {"Prefix": ""}}
        rule["DeleteMarkerReplication"] = {"Status": "Enabled"}
        rule["Destination"] = {"Bucket": f"arn:aws:s3:{copy.target}::{copy.destination}"}
        self.s3[copy.account, copy.source].put_bucket_replication(
            Bucket=copy.bucket,
            ReplicationConfiguration={"Role": "arn:aws:iam::1:role/copy", "Rules": [rule]},
        )

    def wait_for_copies(self, moment):
        """Write to each bucket, and wait until its owner can read that in the other region."""
        for copy in COPIES:
            key = f"{moment}/{copy.source}"
            self.s3[copy.account, copy.source].put_object(Bucket=copy.bucket, Key=key, Body=b"x")
        for copy in COPIES:
            there, bodies = self.s3[copy.account, copy.target], {f"{moment}/{copy.source}": b"x"}
            wait_for_bodies(there, copy.destination, bodies, 60, copy.target)


def test_rules_of_all_accounts_go_on_after_a_jump_from_the_release_without_grants(start):
    regions = start(FORMAT_2, 1)
    accounts = Accounts(regions)
    for copy in COPIES:
        accounts.set_up(copy)
    regions.kill()
    regions.manage_file = MANAGE
    regions.command("up", "--detach")

    accounts.wait_for_copies("after")
    for copy in COPIES:
        there, bodies = accounts.s3[copy.account, copy.target], {f"before/{copy.source}": b"before"}
        wait_for_bodies(there, copy.destination, bodies, 60, copy.target)
    for node in regions.nodes:
        by_s3 = [one for one in COPIES if one.source == node["region"] and not one.is_by_admin]
        grants = regions.api(node, "GET", "/api/grants/")["results"]
        granted = {(grant["account"], grant["region"]) for grant in grants}
        assert granted >= {(copy.account, copy.target) for copy in by_s3}
        for copy in by_s3:
            accounts.put_replication(copy, "copy")
            accounts.put_replication(copy, "another-rule")
    accounts.wait_for_copies("with-new-rules")
    for node in regions.nodes:
        assert regions.api(node, "GET", "/api/failures/")["failures"] == []
