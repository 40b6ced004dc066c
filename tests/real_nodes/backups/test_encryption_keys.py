"""Objects under a key of Vault survive the loss of a site, and nobody reads them without it."""

import os
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import DevCluster, wait_until
from tests.helpers.nodes.machines import Machine, commands_in
from tests.helpers.nodes.shop import opened_backup
from tests.helpers.vault_server import VaultServer

pytestmark = pytest.mark.timeout(1200)
SECONDS = 180
KEY = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"}


@pytest.fixture
def vault():
    with VaultServer() as server:
        server.settings["RS3GW_VAULT_CACHE"] = "2"
        yield server


@pytest.fixture
def new_machine(vault):
    with ExitStack() as stack:

        def make(name, first=None):
            machine = Machine(name, first=first)
            stack.callback(machine.remove)
            machine.add_settings(vault.settings)
            return machine

        yield make


def write(machine):
    """Return the hash of each body, by bucket and key. One is only in the history."""
    s3 = machine.s3(machine.printed_key)
    old, new, parts = (os.urandom(size) for size in (70_000, 100, 9 * 2**20))
    s3.create_bucket(Bucket="files")
    machine.api("PUT", "/api/buckets/files/history/", {"days": 3})
    machine.shell("rs3gw encryption-keys create root payroll --vault-key payroll")
    s3.put_object(Bucket="files", Key="a", Body=old, **KEY)
    then = datetime.now(UTC) + timedelta(seconds=1)
    (machine.folder / "parts").write_bytes(parts)
    machine.shell(
        "aws s3 cp parts s3://files/ --sse aws:kms --sse-kms-key-id payroll --region us-east-1 "
        f"--endpoint-url {machine.node['s3_url']}"
    )
    wait_until(lambda: datetime.now(UTC) > then + timedelta(seconds=1), SECONDS, "time passes")
    s3.put_object(Bucket="files", Key="a", Body=new, **KEY)
    past = f"files--at-{then:%Y%m%d-%H%M%S}"
    return {("files", "a"): hash(new), ("files", "parts"): hash(parts), (past, "a"): hash(old)}


def wait_for_reads(s3, wanted):
    def read(bucket, key):
        try:
            return hash(s3.get_object(Bucket=bucket, Key=key)["Body"].read())
        except ClientError as error:
            return error.response["Error"]["Message"]

    wait_until(lambda: {one: read(*one) for one in wanted} == wanted, SECONDS, f"reads of {wanted}")


def copied_buckets(machine):
    return machine.api("GET", "/api/mirrors/eu-west-1")["buckets"]["copied"]["count"]


def back_up(machine, folder, key):
    def passed_trials():
        return [
            one for one in machine.api("GET", "/api/backups")["nodes"] if one["trial_passed_at"]
        ]

    later = f"{datetime.now(UTC) + timedelta(hours=12):%H:%M}"
    plan = {"destination": str(folder), "key": key, "start_time": later}
    machine.api("POST", "/api/backups/schedule", plan)
    [status] = wait_until(passed_trials, SECONDS, "the trial restore")
    assert status["needed_keys"] == ["root/payroll (payroll in Vault)"]


def test_objects_survive_a_lost_site_and_end_with_their_key(vault, new_machine, tmp_path):
    east, west = new_machine("east-1"), new_machine("west-1")
    east.start_region(), west.start_region()
    east.wait_until_ready(), west.wait_until_ready()
    folder, key_file, login = tmp_path / "backups", tmp_path / "backup.key", east.printed_key
    key_file.write_text(os.urandom(32).hex())
    written = write(east)

    with vault.sealed():
        west.shell(east.api("POST", "/api/mirrors/invite", {})["command"])
        back_up(east, folder, key_file.read_text())
        wait_until(lambda: copied_buckets(east), SECONDS, "the standby has the bucket")
        assert "Vault is sealed" in east.shell("! rs3gw drill 2>&1")
        wait_until(
            lambda: "is sealed" in str(west.api("GET", "/api/overview")), SECONDS, "west says so"
        )
    wait_for_reads(west.s3(login), written)
    west.shell("rs3gw failover promote eu-west-1 --yes")
    west.s3(login).put_object(Bucket="files", Key="later", Body=b"later", **KEY)
    east.kill()

    restored = new_machine("east-1", east)
    restore = commands_in("backups.md", "Bring a lost region back")[0][1]
    restore = restore.replace("/var/backups/rs3gw", str(folder))
    restored.start(restore.replace("backup.key", str(key_file)))
    with opened_backup({"env": vault.settings}, folder, "--key-file", key_file) as shown:
        restored.wait_until_ready()
        readers = west.s3(login), restored.s3(login), DevCluster.client_with(shown, *login)
        for s3 in readers:
            wait_for_reads(s3, written)
        vault.call("transit/keys/payroll/config", deletion_allowed=True)
        vault.call("transit/keys/payroll", "DELETE")
        refusals = dict.fromkeys(written, "Vault refuses the use of the encryption key.")
        for s3 in readers:
            wait_for_reads(s3, refusals)
