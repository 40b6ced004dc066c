"""Compare this node's index with other nodes' or a bucket with its copy, and repair both."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.core.job_state import JobSpec
from replication.jobs import controls, turns
from replication.management.commands.jobs import as_json, wait_for_job
from replication.models import Comparison, CopyKind, JobState
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand
from rs3gw.remote import node_parsers, shared_reports


class Command(ReportCommand):
    help = node_parsers.help_of("compare")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "compare", {})

    def handle(self, *args: Any, **options: Any) -> None:
        if options["repair"] and options["dry_run"]:
            raise CommandError("Give --repair or --dry-run, not both.")
        if options["peer"] and options["region"]:
            raise CommandError("Give --peer or --region, not both.")
        compare = self._compare_with_region if options["region"] else self._compare_with_peers
        if not compare(options):
            raise SystemExit(1)

    def _compare_with_peers(self, options: dict[str, Any]) -> bool:
        """Compare with other nodes; return whether no difference is left."""
        runs = comparison_jobs.start(
            peer=options["peer"],
            bucket=options["bucket"],
            is_dry_run=not options["repair"],
            author=AUTHOR,
        )
        for run in runs:
            turns.run_time_slice(run)
            # The worker may have been faster.
            wait_for_job(run)
        reports = [_as_json(run) for run in runs]
        self.show(reports, shared_reports.peer_comparisons(reports))
        return all(run.is_clean for run in runs)

    def _compare_with_region(self, options: dict[str, Any]) -> bool:
        """Compare with another region; return whether no difference is left."""
        order = JobSpec(
            kind=CopyKind.VERIFY,
            region=options["region"],
            bucket=options["bucket"],
            is_dry_run=not options["repair"],
        )
        job = controls.start(order, "rs3gw compare", author=AUTHOR)
        wait_for_job(job)
        self.show(as_json(job), shared_reports.region_comparison(as_json(job)))
        return job.state == JobState.DONE and not job.left


def _format_outcome(run: Comparison) -> str:
    if run.state != JobState.DONE:
        return f"{run.state}: {run.last_error}"
    return "equal" if run.is_equal else "repaired" if run.is_clean else "different"


def _as_json(run: Comparison) -> dict[str, object]:
    ended = run.finished_at or clock.utcnow()
    started = run.started_at or run.created_at
    return {
        "peer": run.peer,
        "bucket": run.bucket,
        "outcome": _format_outcome(run),
        "buckets": run.total,
        "is_control_equal": run.is_control_equal,
        "keys_differing": run.keys_differing,
        "keys_in_flight": run.keys_in_flight,
        "keys_repaired": run.keys_repaired,
        "keys_left": run.keys_left,
        "causes": run.causes,
        "sample": run.sample,
        "seconds": (ended - started).total_seconds(),
    }
