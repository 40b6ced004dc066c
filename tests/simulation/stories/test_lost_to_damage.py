"""An object with too few intact pieces is named as lost, and comes back if anything has it."""

import secrets

import pytest

from rs3gw.backup import scheduling
from rs3gw.backup.region import trial_restore
from rs3gw.backup.scheduled_run import Run
from rs3gw.bodies import body_queue
from tests.simulation.regions.body_life.piece_damage import flip, put_coded
from tests.simulation.regions.body_life.storage_nodes import StorageNode
from tests.simulation.regions.sites import EU


@pytest.fixture
def protected(region_with_disks, monkeypatch):
    monkeypatch.setattr(body_queue, "ATTEMPTS_MAX", 3)

    def start(*disks):
        region = region_with_disks(*disks)
        region.protect(disks=2)
        region.wait()
        return region, put_coded(region, 2)[0]

    return start


def ruin(region, key, *, dead=1):
    """Leave one intact piece of four; return the disks that were pulled."""
    files = region.files(key)[:3]
    for path in files[dead:]:
        flip(path, 100)
    region.pull(*(disks := [path.parents[3] for path in files[:dead]]))
    for node in region.up:
        node.api("POST", "cluster/healing/jobs/", {"kind": "scrub"})
    region.wait(4)
    return disks


def lost_keys(node):
    listed = node.api("GET", "disks/lost-objects/")["results"]
    return [one["key"] for one in listed if not one["has_other_copy"]]


def unreadable(region):
    return {node.api("GET", "protection")["unreadable_objects"] for node in region.up}


@pytest.mark.parametrize(("disks", "dead"), [([5], 1), ([4], 2), ([2, 2], 1)], ids=str)
def test_every_node_names_the_object_until_it_is_written_again(protected, disks, dead):
    region, key = protected(*disks)
    ruin(region, key, dead=dead)
    assert region.s3("GET", key).status == 503
    region.wait(2)
    for node in region.up:
        found = node.api("GET", "protection")
        assert (found["unreadable_objects"], found["repair"]) == (1, "no_source")
        assert found["repaired_at"] is None
        assert lost_keys(node) == [key]
    assert region.form(key) == {2: 4 - dead}

    assert region.s3("PUT", key, body=region.objects[key].decode()).status == 200
    region.wait_for(lambda: unreadable(region) == {0})
    region.wait(3)
    region.require_readable()
    assert not lost_keys(region.up[0])


def test_disk_that_returns_mends_the_damaged_pieces(protected):
    region, key = protected(4)
    before = [hash(path.read_bytes()) for path in region.files(key)]
    [disk] = ruin(region, key)
    disk.with_name(f"{disk.name}-pulled").rename(disk)
    region.wait_for(lambda: [hash(path.read_bytes()) for path in region.files(key)] == before)
    region.wait_for(lambda: unreadable(region) == {0})


def test_deleting_the_object_ends_the_alarm(protected):
    region, key = protected(4)
    ruin(region, key, dead=0)
    assert lost_keys(region.up[0]) == [key]
    assert "bodies_lost" in str(region.up[0].api("GET", "overview"))
    assert region.s3("DELETE", key).status == 204
    region.wait_for(lambda: "bodies_lost" not in str(region.up[0].api("GET", "overview")))
    assert unreadable(region) == {0}


def test_object_is_fetched_from_a_backup_that_was_away_at_first(protected, tmp_path, monkeypatch):
    monkeypatch.setattr(Run, "start", Run.run)
    monkeypatch.setattr(trial_restore, "run", lambda *_: False)
    (region, key), folder = protected(5), tmp_path / "backups"
    with region.up[0].entered():
        scheduling.save("default", {"destination": str(folder), "key": "k" * 40}, author="")
    region.wait(4)
    with region.without(folder):
        ruin(region, key)
        region.wait(6)
        assert unreadable(region) == {1}
    region.wait_for(lambda: unreadable(region) == {0})
    region.wait_for_forms(large={2: 4}, small={})
    with region.without(folder):
        region.require_readable()


def test_object_is_fetched_from_a_mirror_that_was_away_at_first(protected):
    region, key = protected(5)
    [main] = region.nodes
    other = region.connect(StorageNode(EU, 1, secrets.token_hex(32), main.directory.with_name(EU)))
    region.nodes.append(other)
    other.start()
    other.create_admin()
    other.api("POST", "mirrors/join", {"token": main.api("POST", "mirrors/invite")["token"]})
    region.wait_for(lambda: len(other.sound_bodies()) == 2)
    region.stop(other)
    ruin(region, key)
    region.wait(3)
    assert lost_keys(main) == [key]
    region.start(other)
    region.wait_for(lambda: unreadable(region) == {0})
    region.stop(other)
    region.require_readable()
