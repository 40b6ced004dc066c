"""Jobs: their parameters, the node that runs them, their state, and the time left.

Nodes that see the same live members choose the same node for a job. A job moves only when its node
is down. Its state follows from the operator's last request and its progress, in whatever order the
two arrive.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from replication.core.index_digest import hash_of


class DesiredState(StrEnum):
    """The state that an operator last requested for a job."""

    RUN = "run"
    PAUSE = "pause"
    CANCEL = "cancel"


@dataclass(frozen=True, slots=True, kw_only=True)
class JobSpec:
    """The parameters of a region-wide job.

    Attributes:
        kind: One of `replication.models.CopyKind`.
        region: The remote region that it is about; "" for none.
        bucket: The bucket here; "" for all that have rules.
        rule: Only what this rule decides about; "" for all.
        former: The rule as it was before it was edited, where its copies are to be removed.
        options: What only jobs of this kind need.
        is_dry_run: Whether the job changes nothing.
    """

    kind: str
    region: str = ""
    bucket: str = ""
    key: str = ""
    rule: str = ""
    former: Mapping[str, Any] | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    is_dry_run: bool = False

    @property
    def name(self) -> str:
        """The job's name. Starting the same spec again restarts the same job."""
        about = {
            # A key may be longer than a name, and have any characters.
            "object": [self.region, f"{hash_of(self.bucket, self.key):x}"],
            "backfill": [self.rule],
            "rewrap": [self.key],
            "leave": [self.rule, self.region, self.bucket],
            # A bucket has one source at a time.
            "import": [self.bucket],
        }
        place = about.get(self.kind, [self.region, self.bucket])
        return ":".join([self.kind, *filter(None, place)])


def assigned_node(job: str, alive: Collection[str], last: str) -> str:
    """Return which node works on a job: the last one, or another one if that is not alive."""
    return last if last in alive else max(alive, key=lambda node: (hash_of(job, node), node))


def effective_state(wish: str, *, is_done: bool) -> str:
    if is_done:
        return "done"
    return {DesiredState.CANCEL: "cancelled", DesiredState.PAUSE: "paused"}.get(
        DesiredState(wish), "running"
    )


def percent_done(done: int, total: int, *, is_over: bool) -> int:
    """Return a job's progress in percent; 100 only when it has finished."""
    if is_over:
        return 100
    return 0 if total <= 0 else min(99, 100 * done // total)


def seconds_left(done: int, total: int, worked_seconds: float) -> float | None:
    """Return a job's remaining time at its average rate; None when there is no rate yet."""
    if done <= 0 or worked_seconds <= 0:
        return None
    return max(0, total - done) * worked_seconds / done
