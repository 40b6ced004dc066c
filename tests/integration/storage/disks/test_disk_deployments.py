"""The systemd services and the compose files give a node its disks."""

from pathlib import Path

import yaml

from rs3gw.server import systemd

DOCKER = Path(__file__).parents[4] / "docker"


def test_services_may_write_to_each_disk_and_start_without_one(settings):
    settings.RS3GW_BODY_DIRS = ["/mnt/a", "/mnt/100% new"]
    for name in systemd.UNITS:
        assert 'ReadWritePaths="-/mnt/a"\nReadWritePaths="-/mnt/100%% new"\n' in systemd.unit(name)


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
