"""The instances of a region, and which descends from which."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """One copy of a region.

    Attributes:
        id: "" until the region is restored for the first time.
        earlier: The IDs of the instances that it descends from, oldest first, starting with "".
        begun_ms: When a person confirmed it; 0 for the first.
    """

    id: str = ""
    earlier: tuple[str, ...] = ()
    begun_ms: int = 0
