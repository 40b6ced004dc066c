"""The history of this node's wall clock."""

from django.db import models


class ClockReading(models.Model):
    """The clocks after a boot or a jump; see `replication.clocks.core.clock_history.Reading`.

    After a correction, the worker has yet to check the changes from `unchecked_since_ms` on.
    """

    boot_id = models.CharField(max_length=64)
    uptime_ms = models.BigIntegerField()
    wall_ms = models.BigIntegerField()
    newest_hlc = models.BigIntegerField()
    is_set_back = models.BooleanField(default=False)
    unchecked_since_ms = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.wall_ms} after {self.uptime_ms} ms"
