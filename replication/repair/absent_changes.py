"""Changes that count as applied here, although the index never got them or has lost them.

A comparison takes an applied write without an entry for deleted. It must not do that for these.
"""

from collections.abc import Callable, Collection, Mapping

from django.db.models import F

from replication.models import AbsentChanges


def record(actor: int, low: int, high: int) -> None:
    """Note a range of a writer's numbers, in the caller's transaction."""
    if not AbsentChanges.objects.filter(actor=actor, low=low, high=high).exists():
        AbsentChanges.objects.create(actor=actor, low=low, high=high)


def lookup(actors: Collection[int]) -> Callable[[int, int], bool]:
    """Return a test whether a change of one of these writers is absent; few writers have any."""
    rows = AbsentChanges.objects.all()
    affected = set(rows.filter(actor__in=actors).values_list("actor", flat=True).distinct())
    return lambda actor, seq: (
        actor in affected and rows.filter(actor=actor, low__lte=seq, high__gte=seq).exists()
    )


def last_before_skips(numbers: Mapping[int, int]) -> dict[int, int]:
    """For each writer whose given number was skipped, return the last number before the skip.

    The last number of a skipped range does not count, because a peer that knows of the skip has it.
    """
    ranges = AbsentChanges.objects.filter(actor__in=numbers, low__lt=F("high"))
    found = ranges.values_list("actor", "low", "high")
    return {actor: low - 1 for actor, low, high in found if low <= numbers[actor] < high}
