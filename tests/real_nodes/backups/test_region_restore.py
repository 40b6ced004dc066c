"""A region of three is backed up under load, lost, and brought back as the guide says."""

import os
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import SERVE, Machine, commands_in
from tests.real_nodes.backups.object_kinds import all_versions, fill

pytestmark = pytest.mark.timeout(1500)
SECONDS = 240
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


def files_on(machines):
    return {path.name for one in machines for path in one.folder.glob("data/blobs/*/*")}


def s3(machine):
    return machine.s3(machine.printed_key)


def has_login(machine):
    """It arrives some seconds after a region's second node. Trying it would lock the admin out."""
    [file] = machine.folder.glob("data/*.sqlite3")
    with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True, timeout=60)) as database:
        return database.execute("SELECT 1 FROM auth_user WHERE username = 'admin'").fetchone()


def kill_during_first_backup(old, folder, key):
    def backup():
        [only] = old["c"].api("GET", "/api/backups")["nodes"]
        return only

    wait_until(lambda: all(map(has_login, old.values())), SECONDS, "the login arrives")
    later = f"{datetime.now(UTC) + timedelta(hours=12):%H:%M}"
    plan = {"destination": str(folder), "key": key, "start_time": later}
    old["a"].api("POST", "/api/backups/schedule", plan | {"limit_bytes_per_second": 100_000})
    wait_until(lambda: any(folder.glob("*/*.pack")), SECONDS, "the first pack")
    wait_until(
        lambda: all(old[name].api("GET", "/api/backups")["schedules"] for name in "bc"),
        SECONDS,
        "the schedule arrives",
    )
    old["a"].kill()
    old["c"].api("POST", "/api/backups/schedule", {"limit_bytes_per_second": 0})
    wait_until(lambda: backup()["trial_passed_at"], SECONDS, "another node takes over")
    assert backup()["problem"] == "" and backup()["node_id"] != "a"


def back_up_under_load(old):
    """Return the states of each writer's keys since the backup was ordered."""
    states, must_stop = {"b": [{}], "c": [{}]}, threading.Event()
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        stack.callback(must_stop.set)
        writers = [pool.submit(write_ring, s3(old[n]), n, states[n], must_stop) for n in states]
        wait_until(lambda: min(map(len, states.values())) > 10, SECONDS, "the writers write")
        acknowledged = {name: len(some) - 1 for name, some in states.items()}
        old["c"].shell("rs3gw backup now")
    assert [one.exception() for one in writers] == [None, None]
    return {name: some[acknowledged[name] :] for name, some in states.items()}


def restore_despite_a_kill(machine, script):
    machine.start(script)
    wait_until((machine.folder / "data/unconfirmed.json").exists, SECONDS, "the restore begins")
    machine.kill()
    machine.start(SERVE if (machine.folder / "rs3gw.env").exists() else script)
    machine.wait_until_ready()


def lose_and_restore_objects(machines, versions, wanted):
    """The last node has made no backup, so it reads them through the first."""
    client = s3(machines[-1])
    for path in [path for one in machines for path in one.folder.glob("data/blobs/*/*")]:
        path.unlink(missing_ok=True)
    assert all_versions(client) == versions
    client.delete_object(Bucket="busy", Key=min(wanted))
    machines[-1].api("POST", "/api/backups/restore-objects", {"bucket": "busy", "path": "b"})
    wait_until(lambda: ring(client, "b") == wanted, SECONDS, "the object is back")


def test_region_comes_back_as_at_one_moment_on_two_and_then_four_nodes(new_machine, tmp_path):
    first, folder, key = new_machine(), tmp_path / "backups", os.urandom(32).hex()
    first.start_region("--name a --write-mode quorum")
    first.wait_until_ready()
    add_nodes(first, old := {name: new_machine(first) for name in "bc"})
    old["a"] = first
    fill(s3(first))
    versions, files = all_versions(s3(first)), files_on(old.values())
    kill_during_first_backup(old, folder, key)
    states = back_up_under_load(old)
    maker = old["c"].api("GET", "/api/backups")["nodes"][0]["node_id"]
    old[maker].kill()

    [(_, restore), (_, confirm)] = commands_in("backups.md", "Bring a lost region back")
    new = [restored := new_machine(first)]
    (restored.folder / "backup.key").write_text(key)
    restore_despite_a_kill(restored, restore.replace("/var/backups/rs3gw", str(folder)))

    assert "Found a backup of us-east-1" in restored.log
    assert all_versions(s3(restored)) == versions and not files_on(new)
    rings = {name: ring(s3(restored), name) for name in states}
    assert all(rings[name] in states[name] for name in states)
    assert "still runs" in restored.shell("! rs3gw confirm --yes 2>&1")
    old["b"].kill(), old["c"].kill()
    restored.shell(confirm.replace("confirm", "confirm --yes"))
    for names in ("a", "xy"):
        add_nodes(restored, joined := {name: new_machine(first) for name in names})
        new += joined.values()
        client = s3(new[-1])
        assert all_versions(client) == versions
        assert {name: ring(client, name) for name in states} == rings
        client.put_object(Bucket="busy", Key=names, Body=b"written after the restore")
    assert "quorum" in (new[-1].folder / "data/cluster.json").read_text()
    wait_until(lambda: files <= files_on(new), SECONDS, "healing fetches all files")
    lose_and_restore_objects(new, versions, rings["b"])
    wait_until(lambda: all_versions(client) and files <= files_on(new), SECONDS, "reads heal them")
