"""Checks that both regions of a mirror have the same accounts, people and targets."""

from collections.abc import Sequence
from dataclasses import dataclass

from replication.regions.agreed import mirror_terms
from replication.regions.core.share_differences import Difference
from replication.regions.mirrors.progress import NoSuchMirror
from replication.regions.sharing import share_comparison


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorDifferences:
    """How the shared settings of a mirror's regions compare now."""

    region: str
    different: int
    kinds: Sequence[Difference]


@dataclass(frozen=True, slots=True)
class SentAgain:
    """The result of sending the settings that differ again."""

    sent: int


def compare(region: str) -> MirrorDifferences:
    """Raises `NoSuchMirror`, or `PeerError` if the other region does not answer."""
    _require_mirror(region)
    kinds = share_comparison.compare(region)
    return MirrorDifferences(
        region=region, different=sum(kind.different for kind in kinds), kinds=kinds
    )


def resend_differing_settings(region: str, *, author: str) -> SentAgain:
    """Raises `NoSuchMirror`, or `PeerError` if the other region does not answer."""
    _require_mirror(region)
    return SentAgain(share_comparison.resend_differing_settings(region, author=author))


def _require_mirror(region: str) -> None:
    if mirror_terms.active_mirror_with(region) is None:
        raise NoSuchMirror(region)
