"""The systemd services and the compose files give a node its disks."""

import json
from pathlib import Path

import pytest
import yaml

from rs3gw.server import systemd

DOCKER = Path(__file__).parents[4] / "docker"


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    monkeypatch.setattr(systemd, "SETTINGS", tmp_path / "rs3gw.env")
    monkeypatch.setattr(systemd, "UNIT_DIR", tmp_path)


def test_services_may_write_to_the_folders_of_their_settings_file_and_to_added_disks(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(systemd, "SYSTEM_FOLDERS", (tmp_path, Path("/srv")))
    data = tmp_path / "elsewhere"
    data.mkdir()
    added = {"id": "c", "path": "/srv/added", "use": "in_use", "state": "ok"}
    (data / "disks.json").write_text(json.dumps([added]))
    systemd.SETTINGS.write_text(
        f"RS3GW_DATA_DIR={data}\nRS3GW_BODY_DIRS='/srv/a, /srv/b/'\nRS3GW_SECRET_KEY_FILE=/none\n"
    )
    for name in systemd.UNITS:
        for path in (data, "/srv/a", "/srv/b", "/srv/added"):
            assert f'\nReadWritePaths="-{path}"\n' in systemd.unit(name)


def test_disk_outside_the_system_folders_is_not_mounted_again_for_the_services():
    systemd.SETTINGS.write_text("RS3GW_BODY_DIRS=/mnt/a\n")
    assert "ReadWritePaths=" not in systemd.unit(systemd.UNITS[0])


def test_upgrade_keeps_the_folders_that_a_service_may_write_to(tmp_path):
    name, own = systemd.UNITS[0], "\nReadWritePaths=/srv/one \\\n  /srv/two\n"
    (tmp_path / name).write_text(f"[Service]{own}#ReadWritePaths=/srv/old\n")
    upgraded = systemd.unit(name)
    assert own in upgraded
    assert "/srv/old" not in upgraded
    (tmp_path / name).write_text(upgraded)
    assert systemd.unit(name) == upgraded


def test_services_may_write_to_each_disk_and_start_without_one(settings):
    settings.RS3GW_BODY_DIRS = ["/usr/a", "/usr/100% new"]
    for name in systemd.UNITS:
        assert 'ReadWritePaths="-/usr/a"\nReadWritePaths="-/usr/100%% new"\n' in systemd.unit(name)


def test_compose_mounts_a_volume_at_each_body_directory():
    base = yaml.safe_load((DOCKER / "compose.yaml").read_text())
    disks = yaml.safe_load((DOCKER / "compose.disks.yaml").read_text())
    assert disks["services"].keys() <= base["services"].keys()
    volumes = []
    for service in disks["services"].values():
        mounts = dict(mount.split(":") for mount in service["volumes"])
        assert list(mounts.values()) == service["environment"]["RS3GW_BODY_DIRS"].split(",")
        volumes += mounts
    assert volumes == list(disks["volumes"])
