"""Pair this region with another one."""

import argparse
from typing import Any

from replication.regions.connections import pairing
from replication.regions.connections.pairing import EXPIRES_SECONDS
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option, read_secret
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import HOURS


class Command(ReportCommand):
    help = (
        "Pair this region with another one. Without a token, create a single-use token and show "
        "it once. With a token from another region, pair with that region."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "token", nargs="?", help="the token from the other region; - for standard input"
        )
        parser.add_argument(
            "--expires-hours", type=Number(HOURS, is_whole=False), default=EXPIRES_SECONDS / 3600
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        if options["token"] is None:
            seconds = options["expires_hours"] * 3600
            token = pairing.invite_region(author=AUTHOR, expires_seconds=seconds)
            self.show({"token": token, "expires_seconds": seconds}, [token])
            if not self.is_json:
                self.stderr.write("Give it to `rs3gw region_pair` in the other region.")
            return
        given = options["token"]
        region = pairing.join_region(read_secret(given) if given == "-" else given, author=AUTHOR)
        line = f"Paired with {region.name} at {', '.join(region.endpoints)}."
        self.show({"region": region.name, "endpoints": region.endpoints}, [line])
