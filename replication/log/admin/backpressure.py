"""The action that sets the backpressure of several buckets at once."""

from functools import partial

from django import forms
from django.contrib import admin
from django.contrib.admin.helpers import ActionForm
from django.db.models import QuerySet
from django.http import HttpRequest

from replication.log.writes import bucket_writes
from rs3gw.common.web.results import apply_to_selected
from rs3gw.storage.models import Bucket

CLUSTER_DEFAULT = ""


class BackpressureForm(ActionForm):
    """The action form of buckets, with a field for the policy."""

    policy = forms.ChoiceField(
        required=False,
        label="When the backlog exceeds its hard limit:",
        choices=[
            (CLUSTER_DEFAULT, "Use the cluster's default"),
            ("none", "Do nothing"),
            ("delay", "Delay writes"),
            ("reject", "Refuse writes"),
        ],
    )


class BackpressureAdmin:
    """Adds the action to the list of buckets."""

    @admin.action(description="Set backpressure", permissions=["backpressure"])
    def set_backpressure(self, request: HttpRequest, queryset: QuerySet[Bucket]) -> None:
        """Set the policy of buckets; limits that were set by REST stay."""
        policy = request.POST.get("policy", CLUSTER_DEFAULT)
        apply_to_selected(request, queryset, partial(_set_policy, policy=policy), "changed")

    def has_backpressure_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("storage.change_bucket")


def _set_policy(bucket: Bucket, policy: str, author: str) -> None:
    if policy == CLUSTER_DEFAULT:
        bucket_writes.delete_bucket_setting(
            bucket=bucket, name=bucket_writes.BACKPRESSURE, author=author
        )
        return
    value = {**bucket_writes.get_backpressure(bucket), "policy": policy}
    bucket_writes.put_backpressure(bucket, value, author=author)
