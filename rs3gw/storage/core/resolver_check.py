"""Tests a custom resolver before the node uses it.

All nodes must choose the same winner, in any order and without any of the losers. These tests
cannot prove that, but they find the usual mistakes.
"""

import random
from collections.abc import Sequence

from rs3gw.storage.core.conflict_preferences import Candidate
from rs3gw.storage.core.conflict_winner import Resolver

ROUNDS = 100
VALUES_MAX = 5


def find_resolver_defect(resolve: Resolver, rng: random.Random) -> str:
    """Return why a function cannot resolve conflicts, "" if it passes all tests."""
    for _ in range(ROUNDS):
        values = _random_values(rng)
        try:
            problem = _check_invariants(resolve, values, rng)
        except Exception as error:  # noqa: BLE001  (an operator's own code)
            return f"it fails with {type(error).__name__}: {error}"
        if problem:
            return problem
    return ""


def _check_invariants(resolve: Resolver, values: Sequence[Candidate], rng: random.Random) -> str:
    winner = _winner(resolve, values)
    if winner != _winner(resolve, values):
        return "it chooses differently when called twice with the same values"
    if winner != _winner(resolve, rng.sample(values, len(values))):
        return "its choice depends on the order of the values; compare their fields, such as order"
    if winner is None:
        return ""
    if _winner(resolve, [winner]) != winner:
        return "it does not choose the only value there is"
    losers = [value for value in values if value != winner]
    if losers:
        losers.remove(rng.choice(losers))
    if _winner(resolve, [winner, *losers]) != winner:
        return "it chooses another winner when a loser is removed"
    return ""


def _winner(resolve: Resolver, values: Sequence[Candidate]) -> Candidate | None:
    index = resolve(values)
    if index is None:
        return None
    if type(index) is not int or not 0 <= index < len(values):
        raise ValueError(
            f"it returned {index!r}, which is not a valid index for {len(values)} values"
        )
    return values[index]


def _random_values(rng: random.Random) -> list[Candidate]:
    """Return concurrent values, in the order of their writes, that often have much in common."""
    regions = ("us-east-1", "eu-west-1", "ap-south-1")
    values = []
    for number in range(rng.randint(1, VALUES_MAX)):
        hlc_ms = 1_760_000_000_000 + rng.randint(0, 3)
        is_delete = rng.randint(0, 4) == 0
        values.append(
            Candidate(
                order=(hlc_ms << 16, rng.randint(1, 3), number + 1),
                modified_ms=hlc_ms,
                is_delete=is_delete,
                size_bytes=0 if is_delete else rng.randint(0, 3),
                etag="" if is_delete else f"{rng.randint(0, 3):032x}",
                content_type=rng.choice(["", "text/plain", "image/png"]),
                region=rng.choice(regions),
                node=f"node-{rng.randint(1, 3)}",
                metadata={"version": str(rng.randint(0, 3))} if rng.randint(0, 1) else {},
                tags={"tier": rng.choice("ab")} if rng.randint(0, 1) else {},
            )
        )
    return sorted(values, key=lambda value: value.order)
