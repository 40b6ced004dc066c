"""Says who takes a mirror's writes, who relays them, and what is protected.

The main region changes with each fail-over. The origin, which offered the mirror, never does.
"""

from dataclasses import dataclass

from replication.regions.core.mirror_agreement import WRITES_BOTH, Mirror


@dataclass(frozen=True, slots=True, kw_only=True)
class Roles:
    """The roles in a mirror, as the region `own` sees them.

    Attributes:
        next_main: The region to which a planned fail-over is handing the writes over, or "".
        is_moving: Whether a fail-over has begun, and the old main region may have more to send.
        since_ms: When the fail-over that made `main` the main region began; 0 if none is known.
    """

    mirror: Mirror
    own: str
    main: str
    next_main: str = ""
    is_moving: bool = False
    since_ms: int = 0

    @property
    def is_main(self) -> bool:
        return self.main == self.own

    def takes_writes(self, region: str) -> bool:
        """Return whether a region's clients may change objects, buckets and settings."""
        return self.mirror.writes == WRITES_BOTH or self.main == region

    @property
    def refuses_writes(self) -> bool:
        """Whether clients must write in the other region, or wait for a fail-over to it."""
        return not self.takes_writes(self.own) or self.next_main == self.mirror.region

    @property
    def sends_writes(self) -> bool:
        """Whether this region may have changes of any bucket to send, also of its copies."""
        return self.takes_writes(self.own) or self.is_moving

    @property
    def relays(self) -> bool:
        """Whether this region passes the changes of third regions on to the other one."""
        return self.mirror.origin == self.own

    @property
    def has_originals(self) -> bool:
        """Whether what was done here before the mirror counts in the other region too."""
        return self.mirror.origin == self.own

    @property
    def is_handing_over(self) -> bool:
        """Whether the standby was main until now, and still sends what it did then."""
        return self.is_moving and bool(self.since_ms)

    @property
    def was_refilled(self) -> bool:
        """Whether this region joined to get copies of its own earlier buckets."""
        return self.own in self.mirror.inherited

    @property
    def keeps_own_people(self) -> bool:
        """Whether this region's people and targets are out of the other region's reach."""
        return self.mirror.origin != self.own
