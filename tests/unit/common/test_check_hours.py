"""RS3GW_CHECK_TIMES limits scheduled checks to some hours of the day."""

import pytest

from rs3gw.common import check_hours, clock
from rs3gw.common.errors import SettingError


@pytest.mark.parametrize(
    ("periods", "hour", "due_hours", "wait_hours"),
    [
        ([], 12, 0, 0),
        ([], 12, 3, 3),
        (["2-5"], 2, 0, 0),
        (["2-5"], 5, 0, 21),
        (["2-5"], 3, 4, 23),
        (["22:30-06:00"], 1, 0, 0),
        (["22:30-06:00"], 22, 0, 0.5),
        (["2-3", "13 - 14"], 12, 0, 1),
        (["0-24"], 23, 0, 0),
    ],
)
def test_check_waits_for_next_period(settings, monkeypatch, periods, hour, due_hours, wait_hours):
    settings.RS3GW_CHECK_PERIODS = check_hours.parse("hours", periods)
    monkeypatch.setattr(clock, "now", lambda: 3600.0 * (240 + hour))
    assert check_hours.wait_seconds(3600 * due_hours) == 3600 * wait_hours


@pytest.mark.parametrize("text", ["3", "3-3", "2-25", "1:60-2", "1-24:30", "night", "-"])
def test_invalid_period_is_refused_with_an_example(text):
    with pytest.raises(SettingError, match="such as 2-5"):
        check_hours.parse("hours", [text])
