"""A restore is rehearsed as the guide says, beside production and with its settings."""

import os
import select
import socket
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest

from tests.helpers.nodes.machines import Machine, commands_in
from tests.helpers.vault_server import VaultServer

pytestmark = pytest.mark.timeout(900)
KINDS = {
    "plain": {},
    "vault": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"},
    "own key": {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "c" * 32},
}


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def write(machine):
    body = os.urandom(70_000)
    for key, options in KINDS.items():
        machine.s3(machine.printed_key).put_object(Bucket="files", Key=key, Body=body, **options)
    return body


def read(machine):
    return machine.s3(machine.printed_key).get_object(Bucket="files", Key="vault")["Body"].read()


def test_rehearsal_reads_all_objects_and_reaches_nothing_else(stack, tmp_path):
    vault, east = stack.enter_context(VaultServer()), Machine("east-1")
    spare = Machine("east-1", first=east)
    for machine in (east, spare):
        stack.callback(machine.remove), machine.add_settings(vault.settings)
    east.start_region("--write-mode quorum"), east.wait_until_ready()
    east.shell("rs3gw encryption-keys create root payroll --vault-key payroll")
    east.s3(east.printed_key).create_bucket(Bucket="files")
    body, folder, key = write(east), tmp_path / "backups", spare.folder / "backup.key"
    key.write_text(os.urandom(32).hex())
    later = f"{datetime.now(UTC) + timedelta(hours=12):%H:%M}"
    east.shell(f"rs3gw backup schedule {folder} --key-file {key} --at {later}")
    listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    address = "{}:{}".format(*listener.getsockname())
    spare.add_settings(
        {
            "RS3GW_BROKER_URL": f"redis://{address}/0",
            "RS3GW_CLUSTER_SEED_NODES": address,
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}",
        }
    )
    (_, restore), (_, check) = commands_in("backups.md", "Rehearse a restore")

    spare.start(restore.replace("/var/backups/rs3gw", str(folder))), spare.wait_until_ready()

    assert spare.api("GET", "/api/rehearsal")["serving_after_seconds"] > 0
    assert read(spare) == body and "All are readable" in spare.shell(check)
    assert write(spare) == read(spare) != read(east)
    forgetful = f"import socket; socket.create_connection({listener.getsockname()})"
    assert "is a rehearsal" in spare.shell(f'! rs3gw shell -c "{forgetful}" 2>&1')
    database = (
        f"RS3GW_ENV_FILE=rs3gw.env RS3GW_DATABASE_URL=sqlite://{east.folder}/data/rs3gw.sqlite3"
    )
    assert "another node" in spare.shell(f"! {database} rs3gw migrate 2>&1")
    spare.kill()
    with vault.sealed():
        assert "files/vault" in spare.shell(f"! {check}")
    assert not select.select([listener], [], [], 0)[0]
