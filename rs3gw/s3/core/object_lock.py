"""Object Lock: retention periods, legal holds, and the default retention of a bucket."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error

GOVERNANCE = "GOVERNANCE"
COMPLIANCE = "COMPLIANCE"
MODES = (GOVERNANCE, COMPLIANCE)
DAYS_PER_YEAR = 365
DAYS_MAX = 36_500
YEARS_MAX = 100


@dataclass(frozen=True, slots=True)
class DefaultRetention:
    """The retention of new versions; either `days` or `years` is set."""

    mode: str
    days: int | None = None
    years: int | None = None

    def until(self, now: datetime) -> datetime:
        """Return the end of the retention period of a version that is written now."""
        days = self.days if self.days is not None else DAYS_PER_YEAR * (self.years or 0)
        return now + timedelta(days=days)


@dataclass(frozen=True, slots=True)
class LockConfiguration:
    """Object Lock of a bucket; it cannot be disabled."""

    default: DefaultRetention | None = None


def parse_configuration(body: bytes) -> LockConfiguration:
    root = xml.parse(body)
    xml.expect_root(root, "ObjectLockConfiguration")
    if root.findtext("ObjectLockEnabled") != "Enabled":
        raise S3Error("MalformedXML", "ObjectLockEnabled must be Enabled.")
    rule = root.find("Rule")
    if rule is None:
        return LockConfiguration()
    retention = rule.find("DefaultRetention")
    if retention is None:
        raise S3Error("MalformedXML", "A Rule must contain a DefaultRetention.")
    mode = _parse_mode(retention.findtext("Mode"))
    days, years = retention.findtext("Days"), retention.findtext("Years")
    if (days is None) == (years is None):
        raise S3Error("MalformedXML", "Give either Days or Years.")
    if days is not None:
        return LockConfiguration(DefaultRetention(mode, days=_parse_period(days, DAYS_MAX)))
    return LockConfiguration(DefaultRetention(mode, years=_parse_period(str(years), YEARS_MAX)))


def _parse_mode(text: str | None) -> str:
    if text not in MODES:
        raise S3Error("MalformedXML", "The Mode must be GOVERNANCE or COMPLIANCE.")
    return text


def _parse_period(text: str, maximum: int) -> int:
    try:
        period = int(text)
    except ValueError:
        raise S3Error("MalformedXML", "Days and Years must be whole numbers.") from None
    if period < 1:
        raise S3Error(
            "InvalidRetentionPeriod", "Default retention period must be a positive integer value"
        )
    if period > maximum:
        raise S3Error("InvalidArgument", "Default retention period too large")
    return period


def configuration_xml(configuration: LockConfiguration) -> bytes:
    rule = ""
    if default := configuration.default:
        retention = xml.tags(Mode=default.mode, Days=default.days, Years=default.years)
        rule = xml.element("Rule", xml.element("DefaultRetention", retention))
    return xml.document("ObjectLockConfiguration", xml.tag("ObjectLockEnabled", "Enabled"), rule)


def parse_retention(body: bytes) -> tuple[str, datetime | None]:
    """Return mode and date of a Retention; "" and None for an empty one, which removes it."""
    root = xml.parse(body)
    xml.expect_root(root, "Retention")
    mode, until = root.findtext("Mode"), root.findtext("RetainUntilDate")
    if not mode and not until:
        return "", None
    mode, date = _parse_mode(mode), parse_date(until or "")
    if date is None:
        raise S3Error("MalformedXML", "The RetainUntilDate must be an ISO 8601 date.")
    return mode, date


def parse_date(text: str) -> datetime | None:
    try:
        date = datetime.fromisoformat(text.strip())
        return date.replace(tzinfo=UTC) if date.tzinfo is None else date.astimezone(UTC)
    except ValueError, OverflowError:
        return None


def format_date(date: datetime) -> str:
    """Return a date in the form in which locks are stored; it sorts by time."""
    date = date.astimezone(UTC)
    return date.strftime("%Y-%m-%dT%H:%M:%S.") + f"{date.microsecond // 1000:03}Z"


def retention_xml(lock: Mapping[str, str]) -> bytes:
    return xml.document("Retention", xml.tags(Mode=lock["mode"], RetainUntilDate=lock["until"]))


def parse_legal_hold(body: bytes) -> str:
    root = xml.parse(body)
    xml.expect_root(root, "LegalHold")
    return _parse_hold_status(root.findtext("Status"), "MalformedXML")


def _parse_hold_status(text: str | None, code: str) -> str:
    """Return ON or OFF; refuse anything else with this error code."""
    if text not in ("ON", "OFF"):
        raise S3Error(code, "Legal Hold must be either of 'ON' or 'OFF'")
    return text


def lock_from_headers(headers: Mapping[str, str], now: datetime) -> dict[str, str]:
    mode = headers.get("x-amz-object-lock-mode", "")
    until = headers.get("x-amz-object-lock-retain-until-date", "")
    hold = headers.get("x-amz-object-lock-legal-hold")
    lock: dict[str, str] = {}
    if mode or until:
        if not (mode and until):
            raise S3Error(
                "InvalidArgument",
                "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be "
                "supplied",
            )
        if mode.upper() not in MODES:
            raise S3Error("InvalidArgument", "Unknown wormMode directive.")
        lock |= {
            "mode": mode.upper(),
            "until": format_date(_require_future(parse_date(until), now)),
        }
    if hold is not None:
        lock["hold"] = _parse_hold_status(hold.upper(), "InvalidArgument")
    return lock


def _require_future(date: datetime | None, now: datetime) -> datetime:
    if date is None:
        raise S3Error("InvalidArgument", "The retain until date must be an ISO 8601 date.")
    if date <= now:
        raise S3Error("InvalidArgument", "The retain until date must be in the future!")
    return date


def check_retention(
    lock: Mapping[str, str], mode: str, until: datetime | None, now: datetime, *, bypasses: bool
) -> None:
    """Refuse a change that would weaken the retention in force.

    Args:
        mode: "" to remove the retention.
        until: None to remove it.
        bypasses: Whether the caller asks to bypass governance mode, and is allowed to.
    """
    if until is not None:
        _require_future(until, now)
    if not is_retained(lock, now):
        return
    current = parse_date(lock["until"])
    assert current is not None
    is_longer = until is not None and until >= current
    allowed = is_longer and mode == lock["mode"]
    if not allowed and not (lock["mode"] == GOVERNANCE and bypasses):
        raise S3Error("AccessDenied", "Access Denied because object protected by object lock.")


def is_retained(lock: Mapping[str, str], now: datetime) -> bool:
    until = parse_date(lock.get("until", ""))
    return bool(lock.get("mode")) and until is not None and until > now


def check_delete(lock: Mapping[str, str], now: datetime, *, bypasses: bool) -> None:
    has_legal_hold = lock.get("hold") == "ON"
    is_protected = is_retained(lock, now) and not (lock["mode"] == GOVERNANCE and bypasses)
    if has_legal_hold or is_protected:
        raise S3Error("AccessDenied", "Access Denied because object protected by object lock.")
