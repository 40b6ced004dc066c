"""Controls how many bytes of object data are in flight to a peer, and in how many requests.

This is congestion control, like a TCP window. The window grows with each round of requests that are
answered quickly. When requests take longer, the bytes only queue up somewhere and delay small
changes too, so the window shrinks. Lost packets also make requests slow, but against those, many
connections help. So the window stays large enough to use all connections, unless requests come near
their timeout.

A *body* is the stored bytes of an object. A large body is divided among several requests.
"""

from dataclasses import dataclass

KIB, MIB = 2**10, 2**20
# Up to this size, bodies share requests; larger ones are sent one by one.
MEDIUM_BYTES_MAX = MIB
START_BYTES = MIB
BYTES_MIN = 16 * KIB
BYTES_MAX = 128 * MIB
CONNECTIONS_MIN = 4
CONNECTIONS_MAX = 16
ROUND_TRIP_SECONDS_PER_CONNECTION = 0.004
REQUEST_BYTES_MIN = 256 * KIB
REQUEST_BYTES_MAX = 8 * MIB
# On an idle line, a transfer is divided into requests of this many bytes. One connection carries
# about 3 MiB in a round trip, so even a request of half as much again crosses the line at once.
SPREAD_BYTES = MIB
# A body costs both ends less work in one request than in several. So while a line answers quickly,
# requests for large objects may have this many bytes, which lets bodies of up to 3 MiB stay whole.
WHOLE_BODY_REQUEST_BYTES = 2 * MIB
ALL_CONNECTIONS_BYTES = CONNECTIONS_MAX * REQUEST_BYTES_MIN
# A request is quick if it takes no more than this time and these round trips.
QUICK_SECONDS = 0.4
QUICK_ROUND_TRIPS = 2.5
VERY_SLOW_SECONDS = 8.0
# Under a bandwidth limit, no more is under way than it allows in this time.
LIMIT_SECONDS = 2.0
# A repair within a region waits for disks, and not for the line.
REPAIR_QUICK_SECONDS = 3.0


@dataclass(slots=True)
class TransferWindow:
    """The requests in flight to one peer.

    Attributes:
        connections_min: The least number of connections to use; higher for nodes with many disks.
        prefers_whole_bodies: Whether requests grow early, as long as the line answers quickly.
        is_quick: Whether the last request was answered quickly.
    """

    size_bytes: int = START_BYTES
    round_trip_seconds: float = 0.0
    connections_min: int = CONNECTIONS_MIN
    connections_max: int = CONNECTIONS_MAX
    bytes_in_flight: int = 0
    requests_in_flight: int = 0
    request_bytes_min: int = REQUEST_BYTES_MIN
    quick_seconds: float = QUICK_SECONDS
    prefers_whole_bodies: bool = False
    is_quick: bool = False

    def suit_repair(self, disks: int, *, is_large: bool, has_limit: bool) -> None:
        """Make this the window for one of a member's disks, which share its connections."""
        self.connections_max = max(1, CONNECTIONS_MAX // disks)
        if has_limit:
            self.connections_min = max(1, CONNECTIONS_MIN // disks)
            return
        # A body costs far less whole than in small pieces.
        self.request_bytes_min = REQUEST_BYTES_MAX if is_large else REQUEST_BYTES_MIN
        self.quick_seconds = REPAIR_QUICK_SECONDS

    def next_request_bytes(self, limit_bytes_per_second: float) -> int:
        """Return the size of a request that may start now; 0 if none may."""
        for_distance = int(self.round_trip_seconds / ROUND_TRIP_SECONDS_PER_CONNECTION)
        connections = min(self.connections_max, self.connections_min + for_distance)
        allowed_bytes = max(BYTES_MIN, limit_bytes_per_second * LIMIT_SECONDS)
        size_bytes = int(min(self.size_bytes, allowed_bytes))
        if self.requests_in_flight >= connections or self.bytes_in_flight >= size_bytes:
            return 0
        share_bytes = max(self.request_bytes_min, size_bytes // connections)
        if self.prefers_whole_bodies and self.is_quick and size_bytes >= ALL_CONNECTIONS_BYTES:
            share_bytes = max(share_bytes, WHOLE_BODY_REQUEST_BYTES)
        return min(size_bytes, REQUEST_BYTES_MAX, share_bytes)

    def request_bytes_max(self, transfer_bytes: int) -> int:
        """Return the size of the largest request for a transfer that begins now.

        A transfer that has the line to itself ends soonest if it is spread over many connections.
        If other requests are in flight, spreading gains nothing, and whole bodies are less work for
        the receiver.
        """
        if self.requests_in_flight:
            return REQUEST_BYTES_MAX
        return max(SPREAD_BYTES, transfer_bytes // self.connections_max)

    def begin(self, request_bytes: int) -> None:
        self.requests_in_flight += 1
        self.bytes_in_flight += request_bytes

    def end(self, request_bytes: int, seconds: float | None) -> None:
        """Record that a request has ended; `seconds` is None if it failed."""
        quick_seconds = self.quick_seconds + QUICK_ROUND_TRIPS * self.round_trip_seconds
        self.is_quick = seconds is not None and seconds <= 1.5 * quick_seconds
        if seconds is None or seconds > VERY_SLOW_SECONDS:
            self._shrink(request_bytes * 3 // 4, BYTES_MIN)
        elif seconds > 1.5 * quick_seconds and self.size_bytes >= ALL_CONNECTIONS_BYTES:
            self._shrink(request_bytes // 4, ALL_CONNECTIONS_BYTES)
        elif seconds < quick_seconds:
            self._grow(request_bytes, 4 if seconds < quick_seconds / 2 else 2)
        elif seconds < VERY_SLOW_SECONDS / 2 and self.size_bytes < ALL_CONNECTIONS_BYTES:
            self._grow(request_bytes, 1.5)
        self.requests_in_flight -= 1
        self.bytes_in_flight -= request_bytes

    def _grow(self, request_bytes: int, factor: float) -> None:
        # A window that is hardly used has proved nothing.
        if self.bytes_in_flight * factor >= self.size_bytes:
            self.size_bytes = min(BYTES_MAX, self.size_bytes + int(request_bytes * (factor - 1)))

    def _shrink(self, by_bytes: int, floor_bytes: int) -> None:
        self.size_bytes = max(floor_bytes, self.size_bytes - by_bytes)
