"""Forms read values as people in any country type them, or refuse them with an example."""

from contextlib import suppress
from datetime import UTC, date, datetime

import pytest
from django import forms
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.common import clock
from rs3gw.common.web import form_fields as fields

EVENING = datetime(2027, 3, 31, 18, 30, tzinfo=UTC)
READ = [
    (fields.CountField, 200_000, "200000|200,000|200.000|200\u202f000|200’000|2,00,000|٢٠٠٠٠٠"),
    (fields.NumberField, 1234.5, "1234.5|1234,5|1,234.5|1.234,50|1 234,500|１２３４.５"),
    (fields.SizeField, 3 * 2**29, "1.5 GiB|1,5 GB|1,5\xa0Go|1536m|1 536 MB|1.610.612.736 B"),
    (fields.RateField, 10 * 2**20, "10 MB/s|10MiB/s|10 mb/s|10 Mo/s|10 MBps|10485760 B/s"),
    (fields.RateField, 12_500_000, "100 Mbit/s|100 Mbps|0,1 Gbit/s"),
    (fields.DurationField, 5400, "5400 s|90m|1,5 h|1 h 30 min|1h30m|90 Minutes"),
    (fields.DurationField, 5400, "every 90 minutes|1 hour and 30 minutes|1 hour, 30 minutes"),
    (fields.DurationField, 86_400, "daily|Nightly|@daily|every day|once a day|one day"),
    (fields.DurationField, 3600, "hourly|an hour|once per hour"),
    (fields.DurationField, 86_400, "once daily|everyday|every night|once a night|24 hours.|'1d'"),
    (fields.DurationField, 43_200, "twice a day|twice daily|2x per day|two times a day|half a day"),
    (fields.DurationField, 21_600, "4 times a day|every six hours|6-hourly|six hours"),
    (fields.DurationField, 172_800, "every other day|every two days|2-day"),
    (fields.DaysField, 14, "14|14 days|14d|2 weeks|two weeks"),
    (fields.DaysField, 1000, "1.000|1,000"),
    (fields.PercentField, 2.5, "2.5|2,5 %|2.5%"),
    (fields.SizeField, 500 * 2**30, '500 gigs|500 GBs|500 GB.|"500 GB"'),
    (fields.SizeField, 500 * 2**30, "500 gigabytes|500 Gigabyte|500 gibibytes|500 GBytes"),
    (fields.RateField, 10 * 2**20, "10 megabytes per second|10 Megabytes/second|10 MB per sec"),
    (fields.RateField, 12_500_000, "100 megabits a second|100 Megabit/s"),
    (fields.DayField, date(2027, 3, 4), "2027-03-04|4.3.2027|4 Mar 2027|March 4th, 2027"),
    (fields.DayField, date(2027, 3, 31), "31/03/2027|3/31/2027|2027年3月31日|2027. 3. 31."),
    (fields.MomentField, EVENING, "2027-03-31T18:30|31.03.2027, 18.30 Uhr|3/31/2027 6:30 PM"),
    (fields.MomentField, EVENING, "2027-03-31 18.30|2027-03-31T20:30+02:00|18h30|in 6,5 h"),
    (fields.MomentField, EVENING, "20:30 Europe/Berlin|tomorrow 03:30 Asia/Tokyo|18:30 UTC"),
]
REFUSED = [
    (fields.CountField, "such as 20000", "1,5|-1|1e3|1,000.000|0,500"),
    (fields.NumberField, "such as 1500", "1.2.3|nan|1,23,4"),
    (fields.SizeField, "Write 1500 or 1.5.", "1.500 GB|1,500 GB"),
    (fields.SizeField, "Add a unit", "500|1,5|20 000|'500'"),
    (fields.SizeField, "The maximum is", "99999 PB"),
    (fields.RateField, "100 Mbit/s", "100 Mb/s|fast|10 MB/h"),
    (fields.DurationField, "5 min", "1 month|1 h 30|-5 s"),
    (fields.DurationField, "such as 90 s", "biweekly|every|every 5|0 times a day|twice|5'|a while"),
    (fields.DaysField, "whole number of days", "36 h|6m"),
    (fields.DaysField, "Write a duration", "-1|1 year"),
    (fields.DurationField, "30 days", "monthly|every month|1 year"),
    (fields.SizeField, "such as 500 GiB", "500 gigabits|gigabytes"),
    (fields.DayField, "could be the month", "03/04/2027|3-4-2027"),
    (fields.DayField, "such as 2027-03-31", "31.02.2027|31.03.27|soon"),
    (fields.MomentField, "tomorrow 06:00", "12.03|2 h|18|in 99999999 days"),
    (fields.MomentField, "Clocks in Europe/Berlin change", "2027-03-28 02:30 Europe/Berlin"),
]


@pytest.mark.parametrize(("field", "value", "texts"), READ)
def test_form_field_parses_equivalent_notations_to_same_value(monkeypatch, field, value, texts):
    monkeypatch.setattr(clock, "utcnow", lambda: EVENING.replace(hour=12, minute=0))
    for text in [*texts.split("|"), field().prepare_value(value)]:
        assert field().clean(f" {text} ") == value, text
    assert field(required=False).clean(" ") is None


@pytest.mark.parametrize(("field", "hint", "texts"), REFUSED)
def test_form_field_refuses_unparsable_text_with_example(field, hint, texts):
    for text in texts.split("|"):
        with pytest.raises(forms.ValidationError, match=hint):
            field().clean(text)


def test_datetime_is_parsed_in_selected_time_zone():
    class Form(forms.Form):
        at = fields.MomentField()

    form = Form({"at": "31.3.2027 20:30", "at_zone": "Europe/Berlin"})
    assert form.is_valid()
    assert form.cleaned_data["at"] == EVENING
    assert 'value="Europe/Berlin" selected' in str(form["at"])
    assert not Form({"at": "18:00", "at_zone": "Mars"}).is_valid()


@given(st.integers(0, 2**40))
def test_displayed_value_round_trips_through_form(amount):
    for field in (fields.CountField(), fields.SizeField(), fields.RateField()):
        assert field.clean(field.prepare_value(amount)) == amount
    for field in (fields.NumberField(), fields.DurationField()):
        assert field.clean(field.prepare_value(amount % 9999 / 8)) == amount % 9999 / 8


@given(st.text("0123456789.,:/- hmapinGB²٣\0"))
def test_arbitrary_text_never_crashes_form_field(text):
    for field in fields.TypedField.__subclasses__():
        with suppress(forms.ValidationError):
            field().clean(text)


@pytest.mark.parametrize("field", [fields.RateField, fields.DurationField])
def test_form_asks_for_the_unit_of_any_number_but_zero(field):
    assert field().clean("0") == 0
    with pytest.raises(forms.ValidationError, match="Add a unit, such as 24 "):
        field().clean("24")
