"""Compare this node's index with other nodes' or a bucket with its copy, and repair both."""

import argparse
from collections.abc import Iterator
from typing import Any

from django.core.management.base import CommandError

from replication.core.job_state import JobSpec
from replication.jobs import controls, turns
from replication.management.commands.jobs import as_json, wait_for_job
from replication.models import Comparison, CopyJob, CopyKind, JobState
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option, table

COLUMNS = ("PEER", "OUTCOME", "BUCKETS", "DIFFER", "IN FLIGHT", "REPAIRED", "CAUSES")


class Command(ReportCommand):
    help = (
        "Compare this node's index with that of one other node, or of all live nodes. With "
        "--region, compare the objects that rules send to another region with their copies "
        "there. The exit status is 1 if something differs and was not repaired."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--peer", default="", help="compare only with this node")
        parser.add_argument("--region", default="", help="compare with the copy in this region")
        parser.add_argument("--all", action="store_true", help="compare with every node (default)")
        parser.add_argument("--bucket", default="", help="only this bucket")
        parser.add_argument(
            "--repair", action="store_true", help="copy what is missing to each side"
        )
        parser.add_argument("--dry-run", action="store_true", help="repair nothing (default)")
        add_json_option(parser)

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
        self.show([_as_json(run) for run in runs], _peer_lines(runs))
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
        self.show(as_json(job), _region_lines(job))
        return job.state == JobState.DONE and not job.left


def _region_lines(job: CopyJob) -> Iterator[str]:
    causes = f" ({_format_causes(job)})" if job.causes else ""
    yield (
        f"{job.state}: {job.done_objects} versions compared, {job.differing} keys differ{causes}, "
        f"{job.repaired} repaired"
    )
    for example in job.sample:
        yield f"{example['bucket']}/{example['key']}: {example['cause']}"
    if job.last_error:
        yield job.last_error


def _peer_lines(runs: list[Comparison]) -> Iterator[str]:
    yield from table(COLUMNS, map(_cells, runs))
    for run in runs:
        for example in run.sample:
            yield f"{run.peer}: {example['bucket']}/{example['key']}: {example['cause']}"


def _format_causes(job: Comparison | CopyJob) -> str:
    return ", ".join(f"{cause} {count}" for cause, count in sorted(job.causes.items()))


def _format_outcome(run: Comparison) -> str:
    if run.state != JobState.DONE:
        return f"{run.state}: {run.last_error}"
    return "equal" if run.is_equal else "repaired" if run.is_clean else "different"


def _cells(run: Comparison) -> tuple[str, ...]:
    control = [] if run.is_control_equal else ["registers"]
    return (
        run.peer,
        _format_outcome(run),
        str(run.total),
        str(run.keys_differing),
        str(run.keys_in_flight),
        str(run.keys_repaired),
        ", ".join(filter(None, [*control, _format_causes(run)])) or "-",
    )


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
