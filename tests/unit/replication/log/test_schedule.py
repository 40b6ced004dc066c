"""Bandwidth schedules: which limit applies when, and which schedules are invalid."""

from datetime import UTC, datetime

import pytest

from replication.core import bandwidth_schedule_text
from replication.core.bandwidth_schedule import BadLimit, Limit, check_rate, parse_schedule

NIGHT = {"days": ["fri"], "from": "22:00", "to": "06:00", "bytes_per_second": 0}
NOON = {"days": ["mon", "fri"], "from": "12:00", "to": "13:30", "bytes_per_second": 2048}


def at(day, time):
    """Return a moment of the week that begins on Monday, 2026-12-14."""
    return datetime.fromisoformat(f"2026-12-{14 + day}T{time}").replace(tzinfo=UTC).timestamp()


@pytest.mark.parametrize(
    ("moment", "rate"),
    [
        (at(4, "21:59:59"), 10_000),
        (at(4, "22:00:00"), 0),
        (at(5, "05:59:59"), 0),
        (at(5, "06:00:00"), 10_000),
        (at(5, "22:00:00"), 10_000),
        (at(0, "12:00:00"), 2048),
        (at(0, "13:30:00"), 10_000),
        (at(1, "12:00:00"), 10_000),
    ],
)
def test_schedule_window_overrides_default_bandwidth_limit(moment, rate):
    limit = Limit(bytes_per_second=10_000, schedule=parse_schedule([NIGHT, NOON]))
    assert limit.rate_at(moment) == rate


def test_lifted_limit_applies_again_after_expiry():
    limit = Limit(bytes_per_second=10_000, lifted_until=100.0)
    assert limit.rate_at(99.9) == 0
    assert limit.rate_at(100.0) == 10_000


def test_first_of_overlapping_schedule_windows_applies():
    other = {**NOON, "bytes_per_second": 4096}
    limit = Limit(schedule=parse_schedule([NOON, other]))
    assert limit.rate_at(at(0, "12:30:00")) == 2048


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"days": []}, "days must be a list"),
        ({"days": ["someday"]}, "days must be a list"),
        ({"days": [["mon"]]}, "days must be a list"),
        ({"from": "24:00"}, "times such as 06:30"),
        ({"to": 6}, "times such as 06:30"),
        ({"bytes_per_second": 100}, "from 1024"),
        ({"bytes_per_second": True}, "from 1024"),
        ({"place": "CET"}, "has to look like"),
    ],
)
def test_invalid_schedule_window_error_names_its_position(change, why):
    with pytest.raises(BadLimit, match=rf"Window 2 of the schedule.*{why}"):
        parse_schedule([NOON, {**NOON, **change}])


@pytest.mark.parametrize("given", [None, "mon", {}, [NOON] * 51])
def test_schedule_must_be_list_of_at_most_50_windows(given):
    with pytest.raises(BadLimit, match="list of up to 50 windows"):
        parse_schedule(given)


@pytest.mark.parametrize("rate", [-1, 1023, 2**40 + 1, 2048.5, "2048"])
def test_invalid_rate_is_rejected(rate):
    with pytest.raises(BadLimit):
        check_rate(rate)


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("Mon-Fri 08:00-18:00, 10 MB/s", "Mon-Fri 08:00-18:00, 10 MiB/s"),
        ("Mo.–Fr. 8.00 – 18.00 Uhr 1,5 MB/s\r\n", "Mon-Fri 08:00-18:00, 1536 KiB/s"),
        ("weekdays 8am to 6:30 pm: 100 Mbit/s", "Mon-Fri 08:00-18:30, 100 Mbit/s"),
        ("Saturday and Sunday, no limit", "Sat-Sun 00:00-24:00, no limit"),
        (
            "Sat-Mon, Wed 22-6 2048 (asia/tokyo)",
            "Mon, Wed, Sat-Sun 22:00-06:00, 2 KiB/s (Asia/Tokyo)",
        ),
        ("18h-24h 1 Mo/s", "Mon-Sun 18:00-24:00, 1 MiB/s"),
    ],
)
def test_human_readable_schedule_is_parsed_and_formatted(typed, shown):
    (window,) = bandwidth_schedule_text.parse_windows(typed)
    assert bandwidth_schedule_text.format_window(window, "UTC") == shown
    assert (
        bandwidth_schedule_text.parse_windows(shown)
        == [window]
        == list(parse_schedule([window.to_json()]))
    )


@pytest.mark.parametrize(
    "typed",
    ["Mon 08:00-18:00", "Di 8-18 1 MB/s", "Mon 8-24:30 1 MB/s", "Mon 8-18 10", "Mon 1 MB/s (Mars)"],
)
def test_unparsable_schedule_line_is_quoted_in_error(typed):
    with pytest.raises(BadLimit, match="Write") as refusal:
        bandwidth_schedule_text.parse_windows(f"Sun 1 MB/s\n{typed}")
    assert typed in str(refusal.value)


def test_schedule_follows_daylight_saving_time():
    (window,) = bandwidth_schedule_text.parse_windows("Mon-Fri 8-18 1 MB/s", "Europe/Berlin")
    assert window.covers(datetime(2027, 7, 1, 6, 30, tzinfo=UTC))
    assert not window.covers(datetime(2027, 2, 1, 6, 30, tzinfo=UTC))
