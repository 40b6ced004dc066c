"""States of links and nodes, as the overview shows them."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

from replication.core.pause import Pause
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, link_action_button, resume_regions

LAG_TARGET_SECONDS = 15.0
# A link that uses this share of its bandwidth limit counts as slowed down by it.
AT_LIMIT_SHARE = 0.8


class LinkState(StrEnum):
    ON_TIME = "On time"
    COPYING = "Copying"
    BEHIND = "Behind"
    FAILING = "Failing"
    PAUSED = "Paused"
    PARTLY_PAUSED = "Partly paused"
    HELD = "Held"
    NO_CONTACT = "No contact"
    UNKNOWN = "Unknown"


LINK_TONES = {
    LinkState.ON_TIME: "ok",
    LinkState.COPYING: "ok",
    LinkState.BEHIND: "warn",
    LinkState.FAILING: "bad",
    LinkState.PAUSED: "info",
    LinkState.PARTLY_PAUSED: "info",
    LinkState.HELD: "warn",
    LinkState.NO_CONTACT: "bad",
    LinkState.UNKNOWN: "warn",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkFacts:
    """The state of one link.

    Attributes:
        kind: `member` or `region`.
        blocked: Why nothing is sent until somebody acts; "" if nothing prevents it.
        waiting: Changes that have not arrived, without refused ones.
        lag_seconds: Age of the oldest of them; 0 if none waits.
        parked: Changes that the destination refused.
        pause: Who paused it and why; `is_region_paused` says whether for all nodes.
        error: Why the last attempt failed; "" if it succeeded.
        slow_bucket: The bucket that waits longest for bandwidth or a large body; "" for none.
        limit_name: Scope and name of the tightest bandwidth limit on that; "" for none.
        p50_seconds: Median lag of the changes of the last minute.
        node: The other node that the link belongs to; "" for this node.
        is_cut: Whether the destination does not answer.
        stale: Why these facts may be out of date, with their age; "" if they are current.
        is_old_report: Whether these facts are from a report that its sender no longer renews. Its
            delay and its error may have ended long ago, so they say nothing about the state.
    """

    destination: str
    kind: str
    blocked: str = ""
    waiting: int = 0
    waiting_bytes: int = 0
    lag_seconds: float = 0.0
    rate_bytes_per_second: float = 0.0
    parked: int = 0
    lanes: int = 1
    lanes_paused: int = 0
    lanes_held: int = 0
    pause: Pause | None = None
    is_region_paused: bool = False
    error: str = ""
    last_success_at: datetime | None = None
    target_seconds: float = LAG_TARGET_SECONDS
    slow_bucket: str = ""
    limit_name: str = ""
    limit_bytes_per_second: int = 0
    # The fraction of that limit that this node may use; the other nodes have the rest.
    limit_share: float = 1.0
    p50_seconds: float | None = None
    p95_seconds: float | None = None
    node: str = ""
    is_cut: bool = False
    stale: str = ""
    is_old_report: bool = False

    @property
    def key(self) -> tuple[str, str]:
        return self.kind, self.destination

    @property
    def is_at_limit(self) -> bool:
        """Return whether a bandwidth limit makes the link slow."""
        limit = self.limit_bytes_per_second * self.limit_share
        return bool(limit) and self.rate_bytes_per_second >= AT_LIMIT_SHARE * limit

    @property
    def state(self) -> LinkState:
        if self.is_region_paused:
            return LinkState.PAUSED
        if self.lanes_paused:
            is_every_lane = self.lanes_paused == self.lanes
            return LinkState.PAUSED if is_every_lane else LinkState.PARTLY_PAUSED
        if self.lanes_held:
            return LinkState.HELD
        if self.is_old_report:
            return LinkState.NO_CONTACT if self.is_cut else LinkState.UNKNOWN
        if self.error and self.waiting:
            return LinkState.FAILING
        if self.is_cut:
            return LinkState.NO_CONTACT
        if self.lag_seconds > self.target_seconds:
            return LinkState.BEHIND
        if self.stale:
            return LinkState.UNKNOWN
        return LinkState.COPYING if self.waiting else LinkState.ON_TIME

    @property
    def tone(self) -> str:
        return LINK_TONES[self.state]

    @property
    def buttons(self) -> list[Button]:
        """The buttons with which an operator can resume, retry or pause this link."""
        if self.lanes_paused or self.is_region_paused:
            return [self.resume_button]
        pause = link_action_button("Pause", "pause", *self.key, node=self.node)
        return [self.retry_button, pause] if self.error else [pause]

    @property
    def retry_button(self) -> Button:
        return link_action_button("Try now", "retry", *self.key, node=self.node)

    @property
    def resume_button(self) -> Button:
        if self.is_region_paused:
            return resume_regions(self.destination)
        return link_action_button("Resume", "resume", *self.key, node=self.node)

    @property
    def lag_text(self) -> str:
        return format_duration(self.lag_seconds) if self.waiting else "–"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFacts:
    """The state of one node of this region.

    Attributes:
        counts: Whether it counts for a majority.
        is_suspect: Whether it has stopped answering, but does not count as down yet.
        is_evicted: Whether it was down for too long and must join again.
        problem: What cuts it off although it runs, as words after its name; `error` says more.
    """

    node_id: str
    state: str
    tone: str
    is_self: bool = False
    is_up: bool = True
    is_suspect: bool = False
    is_evicted: bool = False
    problem: str = ""
    error: str = ""
    counts: bool = True
    last_seen_at: datetime | None = None
    address: str = ""
    version: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerFacts:
    """Which workers of this region have stopped. What they last recorded may be out of date.

    Attributes:
        down_since: When this node's worker last recorded anything; None while it runs.
        silent_members: Members that send no heartbeats, with the seconds since their last.
    """

    down_since: datetime | None
    silent_members: Mapping[str, float]
