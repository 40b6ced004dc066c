"""`rs3gw leave`: takes this node out of its cluster."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from cluster.api.serializers import LeaveRunSerializer
from cluster.models import LeaveRun, LeaveState
from cluster.services import leaving
from rs3gw.common import clock, identity
from rs3gw.common.management_command import ReportCommand
from rs3gw.remote import node_parsers

POLL_SECONDS = 0.5
WORKER_SECONDS = 10.0


class Command(ReportCommand):
    help = node_parsers.help_of("leave")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "leave", {}, either=("no_wait", "cancel"))

    def handle(self, *args: Any, **options: Any) -> None:
        if options["cancel"]:
            if not leaving.cancel_leave():
                raise CommandError("This node is not leaving.")
            self._report("The leave was cancelled. The node stays in the cluster.")
            return
        run = leaving.request_leave("rs3gw leave")
        if options["no_wait"]:
            nodes = "nodes" if self.stdout.isatty() else "cluster_status"
            self._report(f"The worker is removing this node from the cluster. See rs3gw {nodes}.")
            return
        self._wait(run)
        names = ", ".join(sorted(run.told)) or "none, there is no other node"
        self._report(f"{identity.load().node_id} has left. Informed nodes: {names}.")

    def _report(self, outcome: str) -> None:
        self.show(LeaveRunSerializer(LeaveRun.objects.first()).data, [outcome])

    def _wait(self, run: LeaveRun) -> None:
        """Wait until the leave is over; carry it out here if no worker does."""
        shown, deadline = "", clock.monotonic() + WORKER_SECONDS
        while run.finished_at is None:
            text = f"{run}, {run.done} of {run.total}, {run.rate_per_second:.0f}/s"
            if run.step and text != shown:
                shown = text
                self.progress(text)
            if run.state == LeaveState.WAITING and clock.monotonic() >= deadline:
                self.progress("No worker is running, so this command removes the node itself.")
                leaving.leave()
            else:
                clock.sleep(POLL_SECONDS)
            run.refresh_from_db()
        if run.state != LeaveState.DONE:
            raise CommandError(f"This node has not left: {run.error}")
