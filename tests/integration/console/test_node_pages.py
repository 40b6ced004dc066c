"""The settings page and the outage simulator."""

import os
import re

import pytest
from django.contrib.auth import get_user_model
from django.urls import reverse

from replication.log.sending.lanes import ensure_lanes
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.regions.rules import rule_writes
from rs3gw.common.environment import env, systemd_node
from rs3gw.console.effective_settings import parse_manual, redact_url


def test_settings_page_hides_secrets(console, bucket):
    bandwidth_limits.save_limit(scope="node", bytes_per_second=2**20)
    bucket_writes.put_backpressure(bucket, {"policy": "reject"}, author="olga")
    page = console.get(reverse("admin:settings")).content.decode()
    assert "RS3GW_REPLICATION_MODE" in page
    assert "1.0 MiB/s" in page
    assert "&quot;reject&quot;" in page
    told = {setting["name"]: setting for setting in console.get("/api/settings/").json()}
    assert told["RS3GW_WRITE_TIMEOUT"]["value"] == "10 s"
    assert told["RS3GW_CLUSTER_SECRET"]["value"] == "set, not shown"
    assert told["RS3GW_DATA_DIR"]["origin"] == "environment"
    assert all(setting["meaning"] for setting in told.values())
    for name in ("RS3GW_SECRET_KEY", "RS3GW_CLUSTER_SECRET"):
        assert os.environ[name] not in page


def test_passwords_in_urls_are_masked():
    assert redact_url("postgres://u:p@db:5432/x?password=q") == "postgres://db:5432/x"
    assert "p/w" not in redact_url("redis://u:p/w@db:6379/0")
    found = dict(parse_manual("## A\n| `RS3GW_X` | `1` | | See [b](c.md), `d`. |"))
    assert found == {"RS3GW_X": ("A", "See b, `d`.")}
    os.environ["RS3GW_TEST_URL"] = "x"
    try:
        env.envsecret("RS3GW_TEST_URL", bytes_min=1)
        assert env._readings.pop("RS3GW_TEST_URL").value is True
    finally:
        del os.environ["RS3GW_TEST_URL"]


def test_outage_page_simulates_an_outage(console, bucket, region, put_object):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    put_object(bucket, "a", b"x" * 5000)
    ensure_lanes()
    url = reverse("admin:outage")
    assert "If a single node fails" in console.get(url).content.decode()
    page = console.get(url, {"node": "node-1", "region": "eu-west-1", "lasts": "86400"})
    text = page.content.decode()
    assert "not a majority" in text
    assert page.context["found"].regions[0].missing_seconds >= 86_400
    assert "There is no nobody" in console.get(url, {"node": "nobody"}).content.decode()


@pytest.mark.parametrize("name", ["admin:settings", "admin:outage", "admin:connect"])
def test_node_pages_return_403_without_permission(client, node, name):
    viewer = get_user_model().objects.create_user("vera", password="x", is_staff=True)
    client.force_login(viewer)
    assert client.get(reverse(name)).status_code == 403


def test_backup_commands_name_places_that_the_service_can_use(console, monkeypatch, tmp_path):
    monkeypatch.setattr(systemd_node, "SETTINGS", tmp_path / "rs3gw.env")
    assert "backup create . " in console.get("/admin/nodes/maintenance/").text
    systemd_node.SETTINGS.touch()
    line = f"create /var/backups/rs3gw --with-bodies --key-file {tmp_path}/backup.key"
    assert line in console.get("/admin/nodes/maintenance/").text


@pytest.mark.parametrize("name", ["nodes", "disks", "events", "work", "tasks", "notifications"])
def test_live_parts_of_a_page_are_those_that_it_shows(console, name):
    url = reverse(f"admin:{name}")

    parts = console.get(url, {"live": 1}).json()["fragments"]

    assert set(parts) == set(re.findall(r'data-fragment="(\w+)"', console.get(url).text))
