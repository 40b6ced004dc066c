"""Read all bodies of this node and compare their hashes."""

import argparse
from typing import Any

from django.core.management.base import CommandError
from django.forms.models import model_to_dict

from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from replication.repair import index_repair
from replication.repair.healing import healing_jobs, scrub
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.units import format_bytes

JSON_FIELDS = [
    "id",
    "state",
    "reason",
    "total_bodies",
    "total_bytes",
    "done_bodies",
    "done_bytes",
    "damaged_bodies",
    "last_error",
]


class Command(ReportCommand):
    help = (
        "Have the worker check all objects of this node for damage. With --now, this command "
        "checks them itself at full speed and waits until it is done."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "--now", action="store_true", help="check in this process, at full speed"
        )
        parser.add_argument(
            "--give-up-entries",
            action="store_true",
            help=(
                "remove damaged index entries that have no good copy on any node, so that their "
                "objects can be written again; each entry is kept in quarantine"
            ),
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        if options["give_up_entries"]:
            removed = index_repair.delete_unrepairable_rows()
            self.show(
                {"removed_entries": removed}, [f"{removed} damaged index entries were removed"]
            )
            return
        open_job = HealingJob.objects.filter(kind=JobKind.SCRUB, state__in=OPEN_STATES).first()
        job = open_job or healing_jobs.start_scrub("rs3gw scrub")
        if job.state == JobState.PAUSED:
            controls.resume(job, author="rs3gw scrub")
        if options["now"]:
            _run_to_completion(job)
        job.refresh_from_db()
        self.show({"id": job.pk, **model_to_dict(job, fields=JSON_FIELDS)}, [_summary(job)])


def _run_to_completion(job: HealingJob) -> None:
    while job.state == JobState.RUNNING:
        turn = Turn.take(job)
        if turn is None:
            raise CommandError("The worker is running the scrub now, and continues by itself.")
        try:
            scrub.run_scrub(turn, tranquility=0.0)
        finally:
            turn.release()


def _summary(job: HealingJob) -> str:
    return (
        f"scrub {job.pk} is {job.get_state_display().lower()}: {job.done_bodies} of "
        f"{job.total_bodies} files read ({format_bytes(job.done_bytes)}), "
        f"{job.damaged_bodies} damaged"
    )
