"""The copies in a storage class whose versions this node's index has never known."""

from collections.abc import Collection, Iterable

from replication.models import StorageClass
from rs3gw.s3.tiers import moved_versions
from rs3gw.s3.tiers.core import copies
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.storage.disks import blind_periods, unknown_files
from rs3gw.storage.disks.blind_periods import class_place
from rs3gw.storage.models import UnknownFile

RELEASED_MAX = 100_000


def search(tier: StorageClass, listing: Iterable[unknown_files.Found]) -> None:
    """Update the list of a class; `listing` is read only if a search is due."""
    place = class_place(tier.uid)
    unknown_files.search(place, (one for one in listing if not _is_known(one[0])))
    unknown_files.forget_known(place, _is_known)


def _is_known(name: str) -> bool:
    copy = copies.parse(name)
    return copy is None or moved_versions.is_version_live(copy.actor, copy.seq)


def releases(tier: StorageClass, asked: Collection[Copy]) -> dict[str, bool]:
    """Return for the unknown ones of these copies whether a person has released them."""
    place, names = class_place(tier.uid), list(map(str, asked))
    if place in blind_periods.open_periods():
        return dict.fromkeys(names, False)
    rows = UnknownFile.objects.filter(store=place, name__in=names)
    return dict(rows.values_list("name", "is_released"))


def released_bodies(tier: StorageClass) -> list[str]:
    """Return the hashes of the next unknown copies that a person has released."""
    rows = UnknownFile.objects.filter(store=class_place(tier.uid), is_released=True)
    names = rows.values_list("name", flat=True)[:RELEASED_MAX]
    return [copy.sha256 for copy in map(copies.parse, names) if copy]


def forget(uid: str, copy: Copy | None = None) -> None:
    """Forget a deleted copy, or all those of a class that was removed."""
    rows = UnknownFile.objects.filter(store=class_place(uid))
    (rows if copy is None else rows.filter(name=str(copy))).delete()
