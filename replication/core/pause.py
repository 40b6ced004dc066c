"""Who paused a link, why, and until when."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

REASON_CHARS_MAX = 200


@dataclass(frozen=True, slots=True)
class Pause:
    """A pause. Without `until` it lasts until resumed. 0.1.0 stored no details."""

    author: str = ""
    since: datetime | None = None
    until: datetime | None = None
    reason: str = ""

    @classmethod
    def from_json(cls, value: Any) -> Pause:
        try:
            since, until = (
                datetime.fromisoformat(value[name]).astimezone(UTC) if value[name] else None
                for name in ("since", "until")
            )
            return cls(str(value["author"]), since, until, str(value["reason"])[:REASON_CHARS_MAX])
        except LookupError, TypeError, ValueError, OverflowError:
            return cls()

    def to_json(self) -> dict[str, str | None]:
        since, until = (at.isoformat() if at else None for at in (self.since, self.until))
        return {"author": self.author, "since": since, "until": until, "reason": self.reason}

    def is_over(self, now: datetime) -> bool:
        return self.until is not None and self.until <= now

    def __str__(self) -> str:
        return f"Paused{self.details}."

    @property
    def details(self) -> str:
        who = f" by {self.author}" if self.author else ""
        since = f" since {self.since:%d %b %H:%M} UTC" if self.since else ""
        until = f"{self.until:%d %b %H:%M} UTC" if self.until else "somebody resumes it"
        reason = f": “{self.reason}”" if self.reason else ""
        return f"{who}{since} until {until}{reason}"
