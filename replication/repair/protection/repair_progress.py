"""Members tell each other by gossip how their repairs go. That stays in memory."""

from typing import TypedDict

from django.db.models import Exists, OuterRef

from cluster.reports import Section
from replication.models import HealingItem, HealingJob, ItemKind, JobState
from rs3gw.bodies import body_queue, body_requests
from rs3gw.common import identity
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.json_codec import Amount, Text

FRESH_SECONDS = 3.0
PROBLEM_CHARS_MAX = 200


class Progress(TypedDict):
    bytes_per_second: Amount
    is_paused: bool
    problem: Text


def _fetching_jobs() -> list[HealingJob]:
    # With their disks, the index finds them however long the queue is.
    fetches = HealingItem.objects.filter(kind=ItemKind.FETCH, disk__in=body_queue.fetch_sources())
    states = JobState.RUNNING, JobState.PAUSED, JobState.CANCELLED
    has_fetches = Exists(fetches.filter(job=OuterRef("pk")))
    return list(HealingJob.objects.filter(has_fetches, state__in=states))


def _read_progress() -> Progress:
    jobs = _fetching_jobs()
    running = [job for job in jobs if job.state == JobState.RUNNING]
    return Progress(
        bytes_per_second=sum(job.rate_bytes_per_second for job in running),
        is_paused=len(running) < len(jobs),
        problem=max((job.last_error for job in running), default="")[:PROBLEM_CHARS_MAX],
    )


# A rate above 0 is not cached, because a job can come to a standstill without a commit.
_own_progress = cached_while_quiet(_read_progress, is_lasting=lambda p: not p["bytes_per_second"])
recent_progress = Expiring(_own_progress, FRESH_SECONDS).get
SECTION = Section("repairs", Progress, for_members=recent_progress, is_kept=True)


def by_member() -> dict[str, Progress]:
    found = {identity.load().node_id: _own_progress()}
    for node in body_requests.reachable_peers():
        if told := SECTION.received(node.node_id).value:
            found[node.node_id] = told
    return found
