"""A disk that keeps failing is not used again and again."""

import pytest

from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, Marker, Probe, apply_probes

TB, GB = 10**12, 10**9
DISK = Disk(id="a", path="/a", use=DiskUse.IN_USE, state=DiskState.OK, since_ms=1)


def probed(disk, seconds, free_bytes=TB):
    probe = Probe(marker=Marker("n", "a"), total_bytes=10 * TB, free_bytes=free_bytes)
    return apply_probes([disk], {"/a": probe}, listed=[], node_id="n", now_ms=1000 * seconds)[0]


def outages(state, pauses_seconds):
    """Let a disk fail after each pause; return how long it takes to be used again each time."""
    disk, now, lengths = DISK, 1000, []
    for pause in pauses_seconds:
        began = now = now + pause
        disk = disk.with_state(state, "problem", 1000 * now)
        while (disk := probed(disk, now)).state != DiskState.OK:
            now += 10
        lengths.append(now - began)
    return lengths


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (DiskState.FAILING, [30, 120, 480, 1920, 7680, 7680, 30]),
        (DiskState.HANGING, [0, 0, 480, 1920, 7680, 7680, 0]),
        (DiskState.SLOW, [30] * 7),
    ],
)
def test_each_relapse_delays_recovery(state, expected):
    assert outages(state, [5] * 6 + [4000]) == expected


def test_disk_stays_slow_while_it_is_seen_slow():
    disk = DISK.with_state(DiskState.SLOW, "", 1_000_000).with_state(DiskState.SLOW, "", 1_020_000)
    assert (probed(disk, 1040).state, probed(disk, 1050).state) == (DiskState.SLOW, DiskState.OK)


def test_free_space_of_nearly_full_disk_is_current():
    assert probed(probed(DISK, 1, 40 * GB), 2, GB).free_bytes == GB
    assert probed(probed(DISK, 1, TB), 2, TB - GB).free_bytes == TB
