"""Dates of retention periods."""

from datetime import UTC, datetime

import pytest

from rs3gw.s3.core import object_lock
from rs3gw.s3.core.errors import S3Error

NOW = datetime(2026, 1, 2, tzinfo=UTC)


@pytest.mark.parametrize("date", ["9999-12-31T23:59:59-05:00", "0001-01-01T00:00:00+05:00"])
def test_retention_date_overflowing_in_utc_is_refused(date):
    headers = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": date}
    with pytest.raises(S3Error) as caught:
        object_lock.lock_from_headers(headers, NOW)
    assert caught.value.code == "InvalidArgument"

    fields = f"<Mode>GOVERNANCE</Mode><RetainUntilDate>{date}</RetainUntilDate>"
    with pytest.raises(S3Error) as caught:
        object_lock.parse_retention(f"<Retention>{fields}</Retention>".encode())
    assert caught.value.code == "MalformedXML"
