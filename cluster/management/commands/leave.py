"""`rs3gw leave`: takes this node out of its cluster."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from cluster.models import LeaveRun, LeaveState
from cluster.services import leaving
from rs3gw.common import clock, identity
from rs3gw.common.management_command import ReportCommand

POLL_SECONDS = 0.5
WORKER_SECONDS = 10.0


class Command(ReportCommand):
    help = "Remove this node from its cluster. A node that you only stop stays a member."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        choice = parser.add_mutually_exclusive_group()
        choice.add_argument(
            "--no-wait", action="store_true", help="do not wait until the node has left"
        )
        choice.add_argument("--cancel", action="store_true", help="cancel a leave")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["cancel"]:
            if not leaving.cancel_leave():
                raise CommandError("This node is not leaving.")
            self.stdout.write("The leave was cancelled. The node stays in the cluster.")
            return
        run = leaving.request_leave("rs3gw leave")
        if options["no_wait"]:
            self.stdout.write(
                "The worker is removing this node from the cluster. See rs3gw cluster_status."
            )
            return
        self._wait(run)
        names = ", ".join(sorted(run.told)) or "none, there is no other node"
        self.stdout.write(f"{identity.load().node_id} has left. Informed nodes: {names}.")

    def _wait(self, run: LeaveRun) -> None:
        """Wait until the leave is over; carry it out here if no worker does."""
        shown, deadline = "", clock.monotonic() + WORKER_SECONDS
        while run.finished_at is None:
            text = f"{run}, {run.done} of {run.total}, {run.rate_per_second:.0f}/s"
            if run.step and text != shown:
                shown = text
                self.progress(text)
            if run.state == LeaveState.WAITING and clock.monotonic() >= deadline:
                self.stdout.write("No worker is running, so this command removes the node itself.")
                leaving.leave()
            else:
                clock.sleep(POLL_SECONDS)
            run.refresh_from_db()
        if run.state != LeaveState.DONE:
            raise CommandError(f"This node has not left: {run.error}")
