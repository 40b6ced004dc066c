"""`rs3gw join`: lets a new node join with a token, or a former member join again."""

import argparse
from typing import Any

from django.conf import settings
from django.core.management.base import CommandError

from cluster import selectors
from cluster.core.node import LABEL_LEFT_AT
from cluster.services import joining, shutting_out, token_join
from rs3gw.common import node_confirmation
from rs3gw.common.management_command import ReportCommand


class Command(ReportCommand):
    help = (
        "Join this node to a cluster. A new node needs a join token and must not have been "
        "started yet. A former member needs no token."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "--token", default="", help="default: RS3GW_JOIN_TOKEN or RS3GW_JOIN_TOKEN_FILE"
        )
        parser.add_argument(
            "--seed",
            action="append",
            default=[],
            metavar="HOST:PORT",
            help="cluster port of a member; can be repeated; default: RS3GW_CLUSTER_SEED_NODES",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        token = options["token"] or settings.RS3GW_JOIN_TOKEN
        if options["token"] or (token and not settings.RS3GW_CLUSTER_SECRET):
            seeds = options["seed"] or settings.RS3GW_CLUSTER_SEED_NODES
            token_join.join_with_token(token, seeds, report=self.progress)
            if options["verbosity"]:
                self.progress("Start the node now: rs3gw serve --init --worker")
            return
        if settings.RS3GW_CLUSTER_ENABLED and not settings.RS3GW_CLUSTER_SECRET:
            raise CommandError(
                "This node has no cluster secret. Pass --token and --seed; create the token on a "
                "member with `rs3gw join-token create`."
            )
        was_removed = selectors.own_removal_record() is not None
        has_left = LABEL_LEFT_AT in selectors.read_fresh_snapshot().own.metadata
        node = joining.join()
        self.stdout.write(
            f"{node.node_id} is {node.state}. The worker connects it to the other nodes."
        )
        if (was_removed or has_left) and shutting_out.is_enabled():
            cause = (
                "Its removal has replaced" if was_removed else "After a minute, a leave replaces"
            )
            self.stdout.write(
                f"{cause} the region's secret. Run `rs3gw cluster-secret export` "
                "on a member,\nand give its output to `rs3gw cluster-secret take` here."
            )
        if not node_confirmation.is_confirmed():
            self.stdout.write(node_confirmation.NOTHING_SENT)
