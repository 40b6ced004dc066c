"""Replication statistics, under the name that released programs import."""

from replication.log.status.selectors import replication_stats

__all__ = ["replication_stats"]
