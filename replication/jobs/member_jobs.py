"""The jobs that members of teams see and control: those on the objects of their buckets."""

from typing import Any

from django.db.models import QuerySet

from replication.log import job_owners
from replication.models import CopyJob
from replication.models.jobs import OBJECT_KINDS
from rs3gw.people import members
from rs3gw.storage.models import Bucket

# The option that says which member started a job, and from where.
ACTOR = "actor"


def visible_jobs(user: Any, **only: Any) -> QuerySet[CopyJob]:
    jobs, accounts = CopyJob.objects.filter(**only), members.visible_accounts(user)
    if accounts is None:
        return jobs
    names = Bucket.objects.filter(owner__in=list(accounts)).values("name")
    own = [
        job.pk
        for job in jobs.filter(kind__in=OBJECT_KINDS, bucket__in=names)
        if (owner := job_owners.job_bucket_owner(job)) in accounts
        and job.options.get("to_owner", owner) in accounts
        and not job_owners.has_bucket_owner_changed(job)
    ]
    return jobs.filter(pk__in=own)


def may_control(user: Any, job: CopyJob) -> bool:
    """Return whether a member started a job, or owns the team of the member who did."""
    starter = job.options.get(ACTOR, {}).get("member_id")
    return bool(starter) and (
        starter == members.member_id_of(user)
        or job_owners.job_bucket_owner(job) in members.owned_accounts(user)
    )


def hide_details(user: Any, job: CopyJob) -> None:
    """Clear what a member may not see of a job that is about to be shown."""
    if members.is_member(user):
        job.node = ""
        if not may_control(user, job):
            job.sample = []
