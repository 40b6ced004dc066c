"""The geometry of the lag chart, in any locale."""

from datetime import UTC, datetime, timedelta

from rs3gw.console.core.charts import lag_chart

BEGIN = datetime(2026, 3, 1, 13, 0, tzinfo=UTC)


def chart(**lags):
    at = [BEGIN + timedelta(minutes=number) for number in range(len(next(iter(lags.values()))))]
    return lag_chart(at, lags, target_seconds=10)


def share(text):
    assert text.endswith("%")
    return float(text[:-1])


def test_higher_lag_is_drawn_higher_and_gap_breaks_line():
    drawn = chart(quick=[0.2, 0.2, 0.2, 0.2], slow=[90, 90, None, 90])
    quick, slow = drawn.lines
    assert slow.path.count("M") == 2 and quick.path.count("M") == 1
    top, bottom = (float(line.path.split()[1].partition("h")[0]) for line in (slow, quick))
    assert top < bottom
    assert slow.latest == "2 min"


def test_lag_chart_draws_target_line_between_correct_ticks():
    drawn = chart(one=[0.5, 600])
    at = {mark.text: share(mark.at) for mark in drawn.heights}
    assert at["2 min" if "2 min" in at else "60 s"] < share(drawn.target.at) < at["1.0 s"]


def test_each_chart_step_shows_time_and_values():
    moment = chart(one=[3, None]).moments[0]
    assert moment.text == "13:00 UTC\none: 3.0 s"


def test_link_without_samples_has_no_line():
    assert chart(one=[None, None]).lines[0].path == ""
