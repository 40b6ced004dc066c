"""The lists of models: their table, and the text of an empty one."""

from typing import Any

from django import template
from django.contrib.admin.views.main import ChangeList

from rs3gw.common.web import list_cells

register = template.Library()

HINTS = {
    "audit.auditentry": ("Every change that a person or program makes is recorded here."),
    "auth.user": "People who may log in here.",
    "cluster.jointoken": "A new node joins with a token. Each token works once.",
    "cluster.leaverun": "No node has left the region.",
    "cluster.node": "Nodes appear once RS3GW_CLUSTER_ENABLED is set and they have started.",
    "cluster.nodetransition": (
        "Every start, join, failure and departure of a node is recorded here."
    ),
    "cluster.peerview": "Nodes report here which other nodes they reach.",
    "cluster.removednode": (
        "Nodes that were removed permanently are listed here, with the person who removed them."
    ),
    "people.apitoken": "Programs log in with tokens. Create one with POST /api/tokens/.",
    "replication.replicationgrant": (
        "A grant lets a team replicate its buckets to a region with PutBucketReplication."
    ),
    "replication.storageclass": "Lifecycle rules move old objects to a class at an S3 endpoint.",
    "replication.bucketreplicationconfig": (
        "A rule sends what is written to a bucket to another region."
    ),
    "replication.comparison": "Every hour each node compares its index with that of a peer.",
    "replication.copyjob": "A new rule starts a copy job when its bucket already has objects.",
    "replication.damagedbody": "All stored data that was checked so far is intact.",
    "replication.deletehold": (
        "When another region deletes more than the safety limit allows, its deletes wait "
        "here for your decision. A mirror's deletes can be undone here."
    ),
    "replication.delivery": "No change needed a second attempt.",
    "replication.eviction": "No node was down for so long that it must join again.",
    "replication.healingitem": "No file has to be fetched, checked, moved or deleted.",
    "replication.healingjob": "The worker starts the first repair job soon after a node starts.",
    "replication.lane": (
        "A lane appears for each other node, and for each region that a rule copies to."
    ),
    "replication.peerlink": "A link appears for each other node, and each region with a rule.",
    "replication.quarantinedversion": (
        "Objects found only on a returning node wait here for your decision."
    ),
    "replication.register": "Settings that all nodes share appear here after the first change.",
    "replication.registerrevision": "Every change of rules, regions and settings is recorded here.",
    "replication.replicationeventrecord": "Changes leave this log when every node has them.",
    "s3.s3group": "A group gives the same policies to several users.",
    "s3.s3policy": "Write a policy once, and attach it to users and groups.",
    "replication.replicationregion": "Connect another region, or any provider's S3 endpoint.",
    "s3.accesskey": "Clients sign their requests with an access key. Each new user gets one.",
    "s3.s3user": "Teams own buckets; their users may do what policies allow.",
    "storage.bucket": "Create the first bucket here, or with any S3 client.",
    "storage.conflictrecord": (
        "When two nodes write the same key at once, you can compare and decide here."
    ),
    "storage.multipartupload": "Multipart uploads appear here while clients send them.",
    "storage.objectversion": "Objects appear here as soon as a client writes one.",
}


@register.simple_tag
def empty_hint(label: str) -> str:
    """Return the text for a model, such as `cluster.node`."""
    return HINTS.get(label, "")


@register.filter
def has_rows_to_filter(page: ChangeList) -> bool:
    """Return whether there are any rows; some filters hide rows by default."""
    return bool(page.result_count) or page.root_queryset.exists()


@register.inclusion_tag("admin/list_table.html")
def list_table(page: ChangeList) -> dict[str, Any]:
    """Return the context for a list's table: its headers, and the HTML cells of each row."""
    headers, rows = list_cells.headers_and_rows(page)
    return {"headers": headers, "rows": rows}
