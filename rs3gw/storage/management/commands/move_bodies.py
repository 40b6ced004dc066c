"""`rs3gw move_bodies`: move all bodies to the store that the settings name."""

from typing import Any

from django.conf import settings
from django.core.management.base import CommandError

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.management_command import ReportCommand
from rs3gw.common.units import format_bytes
from rs3gw.storage.disks import body_locations, location_fill, move_bodies, s3_bodies

PROGRESS_SECONDS = 2.0


class Command(ReportCommand):
    """Moves all bodies now, which the worker does slowly. It can be stopped and run again."""

    help = "Move bodies to the store that RS3GW_BODY_STORE selects, from files to S3 or back."

    def handle(self, *args: Any, **options: Any) -> None:
        if settings.RS3GW_BODY_ENDPOINT is None:
            raise CommandError("RS3GW_BODY_STORE_URL is not set: there is no second body store.")
        bodies = size_bytes = 0
        shown_at = clock.monotonic()
        try:
            location_fill.finish(with_endpoint=True)
            s3_bodies.endpoint()
            if not body_locations.is_whole():
                raise CommandError("A disk or the endpoint cannot be listed. Check it, then retry.")
            for moved_bytes in move_bodies.move_all():
                bodies += moved_bytes > 0
                size_bytes += moved_bytes
                if clock.monotonic() - shown_at >= PROGRESS_SECONDS:
                    shown_at = clock.monotonic()
                    self.progress(f"{bodies:,} bodies, {format_bytes(size_bytes)} ...")
        except Rs3gwError as error:
            reason = getattr(error, "reason", "")
            raise CommandError(f"{error.message} {reason}".strip()) from None
        line = f"moved {bodies:,} bodies, {format_bytes(size_bytes)}"
        self.show({"moved_bodies": bodies, "moved_bytes": size_bytes}, [line])
