"""`rs3gw reseal`: re-encrypts secrets, so that an old RS3GW_SECRET_KEY can be removed."""

import argparse
from dataclasses import asdict
from typing import Any

from rs3gw.common.report import ReportCommand, add_json
from rs3gw.server import resealing

REPORTED_ROWS = 10_000


class Command(ReportCommand):
    help = (
        "Re-encrypt with RS3GW_SECRET_KEY all secrets that were encrypted with a key in "
        "RS3GW_SECRET_KEY_FALLBACKS. The node may be running, with the same settings. The exit "
        "status is 1 if a secret cannot be decrypted."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        is_json = options["json"]

        def report(place: str, seen: int) -> None:
            if not is_json and seen % REPORTED_ROWS == 0:
                self.stdout.write(f"{place}: {seen} rows read")

        outcome = resealing.reseal(report)
        if is_json:
            self.write_json(asdict(outcome))
        else:
            self._say(outcome)
        if outcome.lost:
            raise SystemExit(1)

    def _say(self, outcome: resealing.Outcome) -> None:
        self.stdout.write(f"{outcome.resealed} rows were sealed again.")
        if not outcome.lost:
            self.stdout.write(
                "RS3GW_SECRET_KEY alone now decrypts all secrets. Remove "
                "RS3GW_SECRET_KEY_FALLBACKS and restart the node."
            )
            return
        self.stdout.write(f"{outcome.lost} rows cannot be decrypted with any key of this node:")
        for row in outcome.lost_rows:
            self.stdout.write(f"  {row}")
        self.stdout.write(
            "If there was another secret key, add it to RS3GW_SECRET_KEY_FALLBACKS and run this "
            "again. If not, they are lost: create these secrets again. The keys that are in "
            "RS3GW_SECRET_KEY_FALLBACKS now are not needed any more."
        )
