"""Lists the objects whose bodies were on a failed disk, and have not been copied again."""

from django.db.models import Q, QuerySet

from rs3gw.storage.disks import disk_list
from rs3gw.storage.models import BodyLocation, ObjectState, ObjectVersion, PartReference


def failed_disk_ids() -> list[str]:
    return [disk.id for disk in disk_list.all_disks() if disk.has_marker and not disk.is_working]


def versions_on(disk_ids: list[str]) -> QuerySet[ObjectVersion]:
    """Return the versions that have a body or a part on these disks, in the order of their rows."""
    names = BodyLocation.objects.filter(disk__in=disk_ids).values("sha256")
    versions = ObjectVersion.objects.values("pk")
    # SQLite uses the partial index only if the query repeats its condition.
    whole = versions.filter(sha256__in=names).exclude(sha256="")
    parted = PartReference.objects.filter(sha256__in=names).values("version")
    found = ObjectVersion.objects.filter(Q(pk__in=whole) | Q(pk__in=parted))
    return found.filter(state=ObjectState.LIVE).order_by("pk")
