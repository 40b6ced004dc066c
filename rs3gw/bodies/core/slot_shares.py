"""How many slots of the map each member should have, and who may share a shard."""

import math
from collections import Counter
from collections.abc import Callable, Mapping, Sequence

from cluster.core.placement import SHARDS, Member

_BISECTIONS = 60
_WEIGHT_MIN = 1e-9


class Zones:
    """The copies of a shard that each zone has: none gets another while one has fewer."""

    def __init__(self, takers: Sequence[Member], copies: int) -> None:
        self.of = {member.node_id: member.failure_domain for member in takers}
        sizes = Counter(self.of.values())
        level = max(
            n for n in range(copies + 1) if sum(min(s, n) for s in sizes.values()) <= copies
        )
        self.least = {zone: min(size, level) for zone, size in sizes.items()}
        self._extra = copies - sum(self.least.values())
        self.most = {zone: min(size, level + bool(self._extra)) for zone, size in sizes.items()}
        self._candidates: dict[frozenset[str], list[str]] = {}

    def candidates(self, holders: Sequence[str], without: str = "") -> list[str]:
        """Return the members that may take one more slot beside these holders."""
        others = frozenset(holders) - {"", without}
        if others not in self._candidates:
            held = Counter(self.of[name] for name in others)
            extra = sum(count > self.least[zone] for zone, count in held.items())
            limits = self.most if extra < self._extra else self.least
            self._candidates[others] = [
                name
                for name, zone in self.of.items()
                if name not in others and held.get(zone, 0) < limits[zone]
            ]
        return self._candidates[others]


def slot_shares(takers: Sequence[Member], copies: int) -> dict[str, int]:
    """Return slots in proportion to the weights, within the zones' limits and one a shard."""
    zones = Zones(takers, copies)
    weights: dict[str, dict[str, float]] = {}
    for member in takers:
        weight = max(_WEIGHT_MIN, member.weight)
        weights.setdefault(member.failure_domain, {})[member.node_id] = weight

    def of_zones(scale: float) -> dict[str, float]:
        wanted = {zone: math.fsum(_scaled(own)(scale).values()) for zone, own in weights.items()}
        return {
            zone: min(max(slots, zones.least[zone] * SHARDS), zones.most[zone] * SHARDS)
            for zone, slots in wanted.items()
        }

    shares: dict[str, int] = {}
    for zone, slots in _divide(copies * SHARDS, of_zones).items():
        shares |= _divide(slots, _scaled(weights[zone]))
    return shares


def _scaled(weights: Mapping[str, float]) -> Callable[[float], dict[str, float]]:
    return lambda scale: {name: min(SHARDS, scale * weight) for name, weight in weights.items()}


def _divide(total: int, parts_at: Callable[[float], dict[str, float]]) -> dict[str, int]:
    """Find the scale at which the parts make the total, and round by the largest remainder."""
    low, high = _WEIGHT_MIN, 2 * SHARDS / _WEIGHT_MIN
    for _ in range(_BISECTIONS):
        middle = math.sqrt(low * high)
        # `sum` rounds differently from Python 3.12 on, and all nodes must get the same result.
        is_short = math.fsum(parts_at(middle).values()) < total
        low, high = (middle, high) if is_short else (low, middle)
    parts = parts_at(high)
    whole = {name: int(part) for name, part in parts.items()}
    by_remainder = sorted(parts, key=lambda name: (whole[name] - parts[name], name))
    for name in by_remainder[: total - sum(whole.values())]:
        whole[name] += 1
    return whole
