"""A stand-in for smartctl reports on the drive of the first disk."""

import json
from types import SimpleNamespace

import pytest

from rs3gw.alerts import measuring
from rs3gw.storage import tasks
from rs3gw.storage.core.drives import Drive
from rs3gw.storage.core.smart_reports import warning_in
from rs3gw.storage.disks import block_devices, disk_list, disk_probes, disk_threads, smart_checks
from tests.integration.storage.disks.disk_clients import logged_in
from tests.integration.storage.disks.disk_helpers import unmount
from tests.simulation.regions.body_life.disk_region import own_file_system

DRIVE = Drive(key="x", device="/dev/stand-in", model="DISK", serial="Z1")
HEALTHY, FAILING = ({"smart_status": {"passed": passed}} for passed in (True, False))
ASLEEP = {"smartctl": {"exit_status": 2}}


@pytest.fixture
def smartctl(mounts, settings, tmp_path, monkeypatch):
    program, calls, requests = tmp_path / "smartctl", tmp_path / "calls", []
    program.touch(0o700)
    settings.RS3GW_SMARTCTL = str(program)

    def space_at(path):
        return own_file_system(path)._replace(drives=(DRIVE,) if path == str(mounts[0]) else ())

    def submit_and_wait(work):
        call = disk_threads.threads_of("smart").submit(work)
        assert call.wait(20)
        return call

    def check(report, *, is_busy=True, last_line="exit 8"):
        text = report if isinstance(report, str) else json.dumps(report)
        program.write_text(f"#!/bin/sh\necho \"$@\" >> '{calls}'\necho '{text}'\n{last_line}\n")
        tasks.check_disks()
        requests.extend(["read"] * is_busy)
        tasks.check_disks()
        tasks.check_disks()
        return disk_list.all_disks()[0].drive_warning

    monkeypatch.setattr(disk_probes, "space_at", space_at)
    monkeypatch.setattr(block_devices, "request_counts", lambda _: tuple(requests))
    threads = SimpleNamespace(submit=submit_and_wait)
    monkeypatch.setattr(smart_checks, "threads_of", lambda _: threads)
    return SimpleNamespace(check=check, calls=lambda: calls.read_text().splitlines())


def test_alert_names_the_drive_while_it_still_works(smartctl, mounts, settings):
    smartctl.check(FAILING)
    findings = logged_in("admin").get("/api/overview").json()["findings"]
    [finding] = [one for one in findings if one["id"] == "drive_may_fail"]
    assert "serial Z1" in str(finding) and "a failed health check" in finding["detail"]
    assert measuring.measure_all()["drive_may_fail", str(mounts[0])] == 1
    assert disk_list.all_disks()[0].takes_writes
    settings.RS3GW_SMARTCTL = "off"
    assert not smartctl.check(FAILING)


def test_drive_is_not_asked_again_soon_or_while_idle_or_gone(smartctl, mounts, monkeypatch):
    smartctl.check(HEALTHY)
    smartctl.check(HEALTHY)
    monkeypatch.setattr(smart_checks, "INTERVAL_SECONDS", 0)
    smartctl.check(HEALTHY, is_busy=False)
    unmount(mounts[0])
    smartctl.check(HEALTHY)
    assert smartctl.calls() == ["--json --nocheck=standby --health --attributes /dev/stand-in"]


def test_only_a_clean_report_ends_a_warning(smartctl, monkeypatch):
    monkeypatch.setattr(smart_checks, "INTERVAL_SECONDS", 0)
    for report in (FAILING, ASLEEP, "Permission denied", [], {"smart_status": None}):
        assert smartctl.check(report)
    with monkeypatch.context() as patch:
        patch.setattr(smart_checks, "TIMEOUT_SECONDS", 0.1)
        assert smartctl.check(HEALTHY, last_line="exec sleep 60")
    assert not smartctl.check(HEALTHY)


def attribute(number, name, count):
    return {
        "ata_smart_attributes": {"table": [{"id": number, "name": name, "raw": {"value": count}}]}
    }


@pytest.mark.parametrize(
    ("report", "sign"),
    [
        (attribute(5, "Reallocated_Sector_Ct", 8), ""),
        (attribute(5, "Reallocated_Sector_Ct", 100), "reallocated sectors (100)"),
        (attribute(198, "Offline_Uncorrectable", 1), "uncorrectable sectors (1)"),
        (attribute(198, "Host_Reads_GiB", 900), ""),
        (attribute(198, "Read_Sectors_Tot_Ct", 900), ""),
        (attribute(198, "Uncorrectable_Sector_Ct", 2), "uncorrectable sectors (2)"),
        (attribute(197, "Current_Pending_Sector", 3), "sectors that wait for reallocation (3)"),
        (attribute(197, "Pending_Sector_Count", 3), "sectors that wait for reallocation (3)"),
        ({"scsi_grown_defect_list": 300}, "grown defects (300)"),
        ({"nvme_smart_health_information_log": {"media_errors": 2}}, "media errors (2)"),
        ({"nvme_smart_health_information_log": {"percentage_used": 99}}, ""),
    ],
)
def test_counters_warn_before_the_health_check_fails(report, sign):
    assert warning_in(HEALTHY | report) == (sign and f"SMART reports {sign}.")
