"""Bandwidth limits, under the name that released programs import."""

from replication.log.writes.bandwidth_limits import lift_limit, save_limit

__all__ = ["lift_limit", "save_limit"]
