"""The replication engine, under the name that released programs import."""

from replication.log.writes.write_modes import ReplicationEngine

__all__ = ["ReplicationEngine"]
