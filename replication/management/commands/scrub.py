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
from rs3gw.common.management_command import ReportCommand
from rs3gw.remote import node_parsers, shared_reports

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
    help = node_parsers.help_of("scrub")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "scrub", {})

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
        report = {"id": job.pk, **model_to_dict(job, fields=JSON_FIELDS)}
        self.show(report, shared_reports.scrub(report))


def _run_to_completion(job: HealingJob) -> None:
    while job.state == JobState.RUNNING:
        turn = Turn.take(job)
        if turn is None:
            raise CommandError("The worker is running the scrub now, and continues by itself.")
        try:
            scrub.run_scrub(turn, tranquility=0.0)
        finally:
            turn.release()
