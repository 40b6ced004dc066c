"""A region of three is backed up under load, lost, and brought back as the guide says."""

import os
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest

from tests.probe.cluster import wait_until
from tests.probe.machines import Machine, commands_in

pytestmark = [pytest.mark.long, pytest.mark.timeout(1500)]
SECONDS = 240
OWN_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "c" * 32}
KEYS_IN_RING = 5


@pytest.fixture
def new_machine():
    with ExitStack() as stack:

        def make(first=None):
            machine = Machine("east-1", first=first)
            stack.callback(machine.remove)
            return machine

        yield make


def add_nodes(member, machines):
    for name, machine in machines.items():
        token = member.api("POST", "/api/cluster/join-tokens", {"is_preapproved": True})["token"]
        machine.start(f"rs3gw setup {token} --name {name} --address 10.0.0.5 --systemd")
    for machine in machines.values():
        machine.wait_until_ready()


def fill(s3):
    s3.create_bucket(Bucket="busy")
    s3.create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC) + timedelta(days=1)
    kinds = {
        "tagged": {"Tagging": "a=b", "Metadata": {"c": "d"}},
        "locked": {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until},
        "encrypted": {"ServerSideEncryption": "AES256"},
        "own key": OWN_KEY,
        "deleted": {},
    }
    for key, options in kinds.items():
        for size in (0, 500, 70_000):
            s3.put_object(Bucket="kept", Key=key, Body=os.urandom(size), **options)
    s3.delete_object(Bucket="kept", Key="deleted")
    s3.put_object_legal_hold(Bucket="kept", Key="tagged", LegalHold={"Status": "ON"})
    upload = {"Bucket": "kept", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **kinds["encrypted"])["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
        for n, body in ((1, os.urandom(5 * 2**20)), (2, b"end"))
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def all_versions(s3):
    listed = s3.list_object_versions(Bucket="kept")
    found = [listed["DeleteMarkers"], listed["Versions"]]
    for one in listed["Versions"]:
        version = {"Bucket": "kept", "Key": one["Key"], "VersionId": one["VersionId"]}
        got = s3.get_object(**version, **(OWN_KEY if one["Key"] == "own key" else {}))
        tags = s3.get_object_tagging(**version)["TagSet"]
        found.append(got | {"Body": hash(got["Body"].read()), "ResponseMetadata": tags})
    return found


def write_ring(s3, prefix, states, must_stop):
    """Overwrite and delete a few keys, and record each state that they have had."""
    for step in count():
        key, state = f"{prefix}/{step % KEYS_IN_RING}", dict(states[-1])
        if step % 3 == 2:
            s3.delete_object(Bucket="busy", Key=key)
            state.pop(key, None)
        else:
            s3.put_object(Bucket="busy", Key=key, Body=(body := os.urandom(20_000)))
            state[key] = hash(body)
        states.append(state)
        if must_stop.wait(0.2):
            return


def ring(s3, prefix):
    listed = s3.list_objects_v2(Bucket="busy", Prefix=f"{prefix}/")["Contents"]
    keys = [one["Key"] for one in listed]
    return {key: hash(s3.get_object(Bucket="busy", Key=key)["Body"].read()) for key in keys}


def test_region_comes_back_as_at_one_moment_on_two_and_then_four_nodes(new_machine, tmp_path):
    first, folder, key_file = new_machine(), tmp_path / "backups", tmp_path / "backup.key"
    first.start_region("--name a --write-mode quorum --set RS3GW_REPLICATION_FACTOR=2")
    first.wait_until_ready()
    others = {name: new_machine(first) for name in "bc"}
    add_nodes(first, others)

    def s3(machine):
        return machine.s3(first.printed_key)

    def backup():
        [only] = others["c"].api("GET", "/api/backups")["nodes"]
        return only

    fill(s3(first))
    versions, states, must_stop = all_versions(s3(first)), {"b": [{}], "c": [{}]}, threading.Event()
    key_file.write_text(os.urandom(32).hex())
    slow = {
        "destination": str(folder),
        "key": key_file.read_text(),
        "limit_bytes_per_second": 10**5,
    }
    first.api("POST", "/api/backups/schedule", slow)
    wait_until(
        lambda: any(folder.glob("*/*.pack")) and backup()["state"] == "writing", SECONDS, "a pack"
    )
    first.kill()
    others["c"].api("POST", "/api/backups/schedule", {"limit_bytes_per_second": 0})
    wait_until(lambda: backup()["trial_passed_at"], SECONDS, "b takes the backup over")
    assert (backup()["node_id"], backup()["problem"]) == ("b", "")
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        stack.callback(must_stop.set)
        writers = [pool.submit(write_ring, s3(others[n]), n, states[n], must_stop) for n in states]
        wait_until(lambda: min(map(len, states.values())) > 10, SECONDS, "the writers write")
        acknowledged = {name: len(some) - 1 for name, some in states.items()}
        others["c"].shell("rs3gw backup now")
    assert [one.exception() for one in writers] == [None, None]
    others["b"].kill()

    [(_, restore), (_, confirm)] = commands_in("backups.md", "Bring a lost region back")
    restore = restore.replace("/var/backups/rs3gw", str(folder)).replace(
        "backup.key", str(key_file)
    )
    restored = new_machine(first)
    restored.start(restore)
    wait_until(lambda: (restored.folder / "data/unconfirmed.json").exists(), SECONDS, "it begins")
    restored.kill()
    if (restored.folder / "rs3gw.env").exists():
        restore = "rs3gw serve"
    restored.start(restore)
    restored.wait_until_ready()

    assert "Found a backup of us-east-1" in restored.log
    assert all_versions(s3(restored)) == versions
    rings = {name: ring(s3(restored), name) for name in states}
    assert all(rings[name] in states[name][acknowledged[name] :] for name in states)
    assert "still runs" in restored.shell("! rs3gw confirm --yes 2>&1")
    others["c"].kill()
    restored.shell(confirm.replace("confirm", "confirm --yes"))
    for names in ("a", "cd"):
        add_nodes(restored, joined := {name: new_machine(first) for name in names})
        client = s3(joined[names[-1]])
        assert all_versions(client) == versions
        assert {name: ring(client, name) for name in states} == rings
        client.put_object(Bucket="busy", Key=names, Body=b"written after the restore")
    assert "quorum" in joined["d"].shell("rs3gw --json status")

    restored.shell("rs3gw backup now")
    shutil.rmtree(folder)
    assert all_versions(client) == versions
