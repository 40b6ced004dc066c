"""Regions and rules in the search of the top bar."""

from collections.abc import Iterator

from django.db.models import Q
from django.urls import reverse

from replication.models import BucketReplicationConfig, ReplicationRegion
from rs3gw.common.web import row_ids
from rs3gw.common.web.search import HITS_MAX, Hit, register_finder


@register_finder("Regions", icon="region", right="replication.view_replicationregion", rank=40)
def regions(text: str) -> Iterator[Hit]:
    matches = ReplicationRegion.objects.filter(Q(name__icontains=text) | Q(label__icontains=text))
    for region in matches[:HITS_MAX]:
        url = reverse("admin:replication_replicationregion_change", args=[row_ids.id_of(region)])
        yield Hit(title=region.name, url=url, note=region.label)


@register_finder("Rules", icon="rule", right="replication.view_bucketreplicationconfig", rank=50)
def rules(text: str) -> Iterator[Hit]:
    matching = Q(name__icontains=text) | Q(bucket__icontains=text)
    matches = BucketReplicationConfig.objects.filter(matching).select_related("region")
    for rule in matches[:HITS_MAX]:
        url = reverse(
            "admin:replication_bucketreplicationconfig_change", args=[row_ids.id_of(rule)]
        )
        yield Hit(title=rule.name, url=url, note=f"{rule.bucket} → {rule.region.name}")
