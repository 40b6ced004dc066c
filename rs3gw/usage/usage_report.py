"""Sum the usage history up by bucket or user, and by day, month or the whole period."""

import csv
from collections.abc import Collection
from dataclasses import dataclass
from datetime import date
from typing import Any

from django.db.models import F, Q, QuerySet, Sum
from django.http import HttpResponse

from rs3gw.usage import team_usage
from rs3gw.usage.models import SIZE_FIELDS, SIZES, TRAFFIC_FIELDS, UsageDay

NUMBER_FIELDS = (*SIZE_FIELDS, *TRAFFIC_FIELDS)
# These are not added up over time: the last measured day counts.
GAUGE_FIELDS = ("object_count", "size_bytes")
Row = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """Which days to sum up; only of a `bucket`, `user` or `accounts` unless that is None."""

    since: date
    until: date
    by: str = "bucket"
    bucket: str | None = None
    user: str | None = None
    accounts: Collection[str] | None = None

    def rows(self, step: str = "all") -> list[Row]:
        """Return a row for each bucket or user and each `day`, `month` or `all` days."""
        periods: dict[str, list[date]] = {}
        days = UsageDay.objects.filter(day__range=(self.since, self.until))
        for day in days.order_by("day").values_list("day", flat=True).distinct():
            names = {"day": str(day), "month": f"{day:%Y-%m}", "all": f"{self.since}/{self.until}"}
            periods.setdefault(names[step], []).append(day)
        measured, result = self.measured_days(), []
        matching, column = self._matching_rows(), "shown_user" if self.by == "user" else "bucket"
        for period, period_days in periods.items():
            last = Q(day=max(measured.intersection(period_days), default=period_days[-1]))
            sums = {
                f"sum_{n}": Sum(n, filter=last if n in GAUGE_FIELDS else None, default=0)
                for n in NUMBER_FIELDS
            }
            rows = matching.filter(day__range=(period_days[0], period_days[-1])).values_list(column)
            for name, *numbers in rows.annotate(**sums).order_by(column):
                named = dict(zip(NUMBER_FIELDS, map(int, numbers), strict=True))
                result.append({"period": period, self.by: name, **named})
        return result

    def by_day(self, number: str) -> dict[date, int]:
        """Return the total of a number for each day on which it was measured."""
        rows = (
            self._matching_rows().filter(source=SIZES)
            if number in SIZE_FIELDS
            else self._matching_rows()
        )
        return {day: int(total) for day, total in rows.values_list("day").annotate(Sum(number))}

    def measured_days(self) -> set[date]:
        sizes = UsageDay.objects.filter(source=SIZES, day__range=(self.since, self.until))
        return set(sizes.values_list("day", flat=True).distinct())

    def csv(self, step: str) -> HttpResponse:
        response = HttpResponse(content_type="text/csv; charset=utf-8")
        name = f"usage-by-{self.by}-{self.since}-{self.until}.csv"
        response["Content-Disposition"] = f'attachment; filename="{name}"'
        writer = csv.DictWriter(response, ["period", self.by, *NUMBER_FIELDS])
        writer.writeheader()
        for row in self.rows(step):
            if row[self.by].startswith(tuple("=+-@")):
                # Spreadsheets would run it as a formula.
                row[self.by] = f"'{row[self.by]}"
            writer.writerow(row)
        return response

    def _matching_rows(self) -> QuerySet[UsageDay]:
        rows: QuerySet[UsageDay] = UsageDay.objects.annotate(shown_user=F("user"))
        if self.accounts is not None:
            rows = team_usage.rows_of(self.accounts)
        asked = {"bucket": self.bucket, "shown_user": self.user}
        only = {name: value for name, value in asked.items() if value is not None}
        return rows.filter(day__range=(self.since, self.until), **only)
