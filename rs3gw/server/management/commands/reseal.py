"""`rs3gw reseal`: re-encrypts secrets, so that an old RS3GW_SECRET_KEY can be removed."""

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from rs3gw.common.management_command import ReportCommand
from rs3gw.server import secret_key_change

REPORTED_ROWS = 10_000


class Command(ReportCommand):
    help = (
        "Re-encrypt with RS3GW_SECRET_KEY all secrets that were encrypted with a key in "
        "RS3GW_SECRET_KEY_FALLBACKS. The node may be running, with the same settings. The exit "
        "status is 1 if a secret cannot be decrypted."
    )

    def handle(self, *args: Any, **options: Any) -> None:
        outcome = secret_key_change.reseal(self._report)
        self.show(asdict(outcome), _report_lines(outcome))
        if outcome.lost:
            raise SystemExit(1)

    def _report(self, column: str, rows_read: int) -> None:
        if rows_read % REPORTED_ROWS == 0:
            self.progress(f"{column}: {rows_read} rows read")


def _report_lines(outcome: secret_key_change.Outcome) -> Iterator[str]:
    yield f"{outcome.resealed} rows were re-encrypted."
    if not outcome.lost:
        yield (
            "RS3GW_SECRET_KEY alone now decrypts all secrets. Remove "
            "RS3GW_SECRET_KEY_FALLBACKS and restart the node."
        )
        return
    yield f"{outcome.lost} rows cannot be decrypted with any key of this node:"
    yield from (f"  {row}" for row in outcome.lost_rows)
    yield (
        "If there was another secret key, add it to RS3GW_SECRET_KEY_FALLBACKS and run this "
        "again. If not, these secrets are lost: create them again. The keys that are in "
        "RS3GW_SECRET_KEY_FALLBACKS now are not needed any more."
    )
