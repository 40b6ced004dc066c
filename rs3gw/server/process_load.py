"""Decides from samples whether a web process is overloaded, working or quiet."""

from dataclasses import dataclass

# Shares of one core. A process that shares its cores with others gets far less than a whole one.
OVERLOADED_SHARE = 0.25
WORKING_SHARE = 0.08
# Requests that wait for a disk or for other nodes take little processor time.
WORKING_CONNECTIONS = 4
# With this many active connections, a smaller share is overload.
MANY_CONNECTIONS, OVERLOADED_SHARE_OF_MANY = 8, 0.1
# The share of a shorter time says nothing: one heartbeat would look like load.
SHORT_SECONDS = 0.1
LONG_SECONDS = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """The state of a process at one moment.

    Attributes:
        active_connections: Those of its busiest port that have a request, or just had one.
        is_crowded: Requests take half of a port's threads or more.
        client_requests: S3, admin and API requests so far, without health checks.
    """

    at: float
    processor_seconds: float
    active_connections: int = 0
    is_crowded: bool = False
    client_requests: int = 0

    def share_since(self, earlier: "Sample") -> float:
        return (self.processor_seconds - earlier.processor_seconds) / (self.at - earlier.at)


class ProcessLoad:
    """The load of one process.

    Attributes:
        is_overloaded: Another process would help.
        worked_at: When it last had enough work to justify a process.
        used_at: When it last worked or answered a client.
    """

    def __init__(self, first: Sample) -> None:
        self._short = self._long = first
        self.is_overloaded = False
        self.worked_at = self.used_at = first.at

    def add(self, sample: Sample) -> None:
        if sample.client_requests != self._short.client_requests:
            self.used_at = sample.at
        self.is_overloaded = sample.is_crowded
        connections = 0
        if sample.at - self._short.at >= SHORT_SECONDS:
            connections = min(sample.active_connections, self._short.active_connections)
            limit = OVERLOADED_SHARE if connections < MANY_CONNECTIONS else OVERLOADED_SHARE_OF_MANY
            if connections > 1 and sample.share_since(self._short) >= limit:
                self.is_overloaded = True
            self._short = sample
        is_working = self.is_overloaded or connections >= WORKING_CONNECTIONS
        if sample.at - self._long.at >= LONG_SECONDS:
            is_working = is_working or sample.share_since(self._long) >= WORKING_SHARE
            self._long = sample
        if is_working:
            self.worked_at = self.used_at = sample.at
