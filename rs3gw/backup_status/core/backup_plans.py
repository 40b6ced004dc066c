"""What a backup schedule says, and its limits."""

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from operator import gt
from pathlib import PurePosixPath
from typing import Any

from rs3gw.backup_status.core.backup_health import Verdict
from rs3gw.backup_status.core.backup_lines import EndedLine
from rs3gw.backup_status.core.retention import Promise
from rs3gw.common import pasted_text, typed_values
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.common.typed_addresses import address_problem

DEFAULT_NAME = "default"
DAY_SECONDS = 86_400
INTERVAL_SECONDS_MIN, INTERVAL_SECONDS_MAX = 60, 366 * DAY_SECONDS
KEEP_MAX = 10_000
KEPT_PERIODS = ("keep_days", "keep_weeks", "keep_months")
LIMIT_MIN = 100_000
DESTINATION_CHARS_MAX = 500
_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,39}")
_S3_PLACE = re.compile(r"s3://([A-Za-z0-9][A-Za-z0-9._-]{1,254})((?:/(?!\.\.?(?:/|$))[^/]+)*)/?")
_ENDPOINT = re.compile(r"https?://([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?")


class BadPlan(Rs3gwError):
    """A field of a schedule is invalid."""

    code = "InvalidBackupSchedule"

    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


class Contents(StrEnum):
    EVERYTHING = "everything"
    INDEX = "index"
    SETTINGS = "settings"


class Scope(StrEnum):
    """What one backup covers."""

    REGION = "region"
    NODE = "node"


@dataclass(frozen=True, kw_only=True)
class Plan:
    """What people choose.

    Attributes:
        destination: A folder on each node, or `s3://bucket/prefix` at `endpoint`.
        start_time: The time of day, in UTC, from which the intervals count.
        keep: How many of the newest backups stay.
        keep_days: For so many days, the first backup of each day stays too.
        scope: Stored up to 807d75d1: none, and each node writes files.
        monthly_read_back_bytes: What checks may read of the region's older backups in 30 days.
    """

    destination: str = ""
    contents: Contents = Contents.EVERYTHING
    interval_seconds: int = DAY_SECONDS
    start_time: str = "02:00"
    keep: int = 7
    endpoint: str = ""
    signing_region: str = "us-east-1"
    access_key: str = ""
    scope: Scope = Scope.NODE
    keep_days: int = 0
    keep_weeks: int = 0
    keep_months: int = 0
    limit_bytes_per_second: int = 0
    monthly_read_back_bytes: int = 2**30

    @property
    def is_regional(self) -> bool:
        return self.scope == Scope.REGION

    @property
    def is_s3(self) -> bool:
        return self.destination.startswith("s3://")

    @property
    def address(self) -> str:
        """The destination with its endpoint: two providers may have buckets of one name."""
        return f"{self.endpoint} {self.destination}".lstrip()

    @property
    def target(self) -> tuple[str, ...]:
        """What goes where; a change of it needs a new backup."""
        where = self.destination, self.endpoint, self.signing_region, self.access_key
        return self.contents, self.scope, *where

    @property
    def periods(self) -> tuple[int, ...]:
        return self.keep_days, self.keep_weeks, self.keep_months

    def promise(self, at: float) -> Promise:
        """Return how long the backups of that moment stay if nobody interferes."""
        return Promise(at=at, age_seconds=self.keep * self.interval_seconds, periods=self.periods)

    def keeps_more_than(self, former: Plan) -> bool:
        """Return whether a change from `former` is meant to keep more, and not to make room."""
        is_longer = any(map(gt, self.promise(0).ages, former.promise(0).ages, strict=False))
        return self.keep > former.keep or (self.keep == former.keep and is_longer)

    def next_start(self, after: float) -> float:
        hours, minutes = map(int, self.start_time.split(":"))
        # Counted from a Sunday, so that weekly backups fall on one.
        first = 3 * DAY_SECONDS + 3600 * hours + 60 * minutes
        return first + ((after - first) // self.interval_seconds + 1) * self.interval_seconds


@dataclass(frozen=True, kw_only=True)
class Schedule(Plan):
    """A stored plan. A schedule that is made again under its name has another `id`.

    Attributes:
        promises: Those of the plans that it had before.
        released_at: When a command on a node last ended all promises.
        node_id: The node that makes the region's backups while it is up.
        key_line: The instance in which a person last gave the backup key.
        restored_from: The address and the name of its backup that the region came from.
    """

    id: str
    backup_secrets: str
    promises: tuple[Promise, ...] = ()
    released_at: float = 0.0
    node_id: str = ""
    key_line: str = ""
    restored_from: str = ""
    ended_lines: tuple[EndedLine, ...] = ()

    @property
    def plan(self) -> Plan:
        return Plan(**{name: getattr(self, name) for name in asdict(Plan())})


@dataclass(frozen=True, kw_only=True)
class Source:
    """Backups of the region that one node can read.

    Attributes:
        id: The same on all nodes that use that destination and key.
        serves_restore: The region was restored from them, so they may have its only copies.
        backups: The names of those that can be opened.
        verdicts: Of those, and of the lost ones that would still be kept.
        key_arns: The encryption keys that any of them needs.
        checked_through: Where the reading of all packs in turn goes on.
        problem: Why the last check could not look at the destination.
        is_stand_in: The node reads them only for as long as the one that has made them cannot.
    """

    id: str
    node_id: str
    schedule_id: str
    plan: Plan
    backup_secrets: str
    backups: tuple[str, ...] = ()
    serves_restore: bool = False
    verdicts: tuple[Verdict, ...] = ()
    key_arns: tuple[str, ...] = ()
    checked_at: float = 0.0
    checked_through: str = ""
    problem: str = ""
    is_stand_in: bool = False

    @property
    def all_verdicts(self) -> tuple[Verdict, ...]:
        """Stored up to bb614e83: only names."""
        return self.verdicts or tuple(Verdict(name=name) for name in self.backups)

    def is_at(self, plan: Plan) -> bool:
        """Return whether a plan writes the region's backups to this destination."""
        return plan.is_regional and plan.address == self.plan.address

    @property
    def register_name(self) -> str:
        return f"{self.id}/{self.node_id}"


def check_name(name: str) -> None:
    if not _NAME.fullmatch(name):
        raise BadPlan(
            "name",
            name_invisible(
                "A schedule's name has up to 40 lower-case letters, digits and -.", name
            ),
        )


def changed(plan: Plan, fields: Mapping[str, Any]) -> Plan:
    """Return a plan with other values, normalized; raises `BadPlan`."""
    plan = replace(plan, **{name: fields[name] for name in asdict(plan) if name in fields})
    if plan.contents not in set(Contents):
        raise BadPlan("contents", f"The contents are one of: {', '.join(Contents)}.")
    if not INTERVAL_SECONDS_MIN <= plan.interval_seconds <= INTERVAL_SECONDS_MAX:
        raise BadPlan("interval_seconds", "Give an interval from a minute to a year, such as 6h.")
    if plan.scope not in set(Scope):
        raise BadPlan("scope", f"The scope is one of: {', '.join(Scope)}.")
    _check_amounts(plan)
    try:
        start = typed_values.time_of_day(plan.start_time)
    except typed_values.Unreadable as error:
        raise BadPlan("start_time", str(error)) from None
    if fields.get("endpoint") and not plan.is_s3:
        raise BadPlan("destination", "With an endpoint, write s3://bucket or s3://bucket/prefix.")
    return replace(
        with_valid_destination(plan),
        contents=Contents(plan.contents),
        # The other contents are of use only to the node that has the files.
        scope=Scope(plan.scope) if plan.contents == Contents.EVERYTHING else Scope.NODE,
        interval_seconds=int(plan.interval_seconds),
        start_time=f"{start:%H:%M}",
    )


def _check_amounts(plan: Plan) -> None:
    if not 1 <= plan.keep <= KEEP_MAX:
        raise BadPlan("keep", f"Keep 1 to {KEEP_MAX:,} backups.")
    for name in KEPT_PERIODS:
        if not 0 <= getattr(plan, name) <= KEEP_MAX:
            raise BadPlan(name, f"Give 0 to {KEEP_MAX:,} {name.removeprefix('keep_')}.")
    if plan.limit_bytes_per_second and not LIMIT_MIN <= plan.limit_bytes_per_second < 2**53:
        raise BadPlan("limit_bytes_per_second", "Give at least 100 kB/s, or 0 for no limit.")
    if not 0 <= plan.monthly_read_back_bytes < 2**53:
        raise BadPlan(
            "monthly_read_back_bytes", "Give a size such as 50 GiB, or 0 to read nothing."
        )


def with_valid_destination(plan: Plan) -> Plan:
    place = plan.destination
    is_place = _S3_PLACE.fullmatch(place) if plan.is_s3 else place.startswith("/")
    if not is_place or not place.isprintable() or len(place) > DESTINATION_CHARS_MAX:
        raise BadPlan(
            "destination",
            "Give the full path of a folder, such as /var/backups/rs3gw, or s3://bucket/prefix.",
        )
    if not plan.is_s3:
        folder, usual = str(PurePosixPath(place)), Plan.signing_region
        return replace(plan, destination=folder, endpoint="", access_key="", signing_region=usual)
    endpoint = _ENDPOINT.fullmatch(pasted_text.unwrap(plan.endpoint).rstrip("/"))
    if endpoint is None or int(endpoint[2] or 0) >= 2**16:
        raise BadPlan("endpoint", "Give the endpoint's address, such as https://s3.example.com.")
    if problem := address_problem(endpoint[0]):
        raise BadPlan("endpoint", problem)
    if not re.fullmatch(r"[!-~]{1,256}", plan.access_key):
        raise BadPlan("access_key", "Give an access key of the endpoint.")
    if not re.fullmatch(r"[A-Za-z0-9-]{1,63}", plan.signing_region):
        raise BadPlan("signing_region", "Give the endpoint's signing region, such as us-east-1.")
    return replace(plan, destination=place.rstrip("/"), endpoint=endpoint[0])


def bucket_and_prefix(place: str) -> tuple[str, str]:
    """Split a valid `s3://` destination; a prefix ends in a slash."""
    bucket, _, prefix = place.removeprefix("s3://").partition("/")
    return bucket, f"{prefix}/" if prefix else ""
