"""Schedules, orders and reports are registers, so a node's last backup outlives the node."""

from replication.log import registers
from rs3gw.backup_status.core.backup_plans import Schedule, Source
from rs3gw.backup_status.core.backup_states import Order, Report

SCHEDULES = registers.Kind("backup_schedule", Schedule)
ORDERS = registers.Kind("backup_order", Order)
REPORTS = registers.Kind("backup_report", Report)
SOURCES = registers.Kind("backup_source", Source)


def key_of(schedule: Schedule, node_id: str) -> str:
    """Return the name of a node's order and report. A region's backup has one for all nodes."""
    return f"{schedule.id}/{'*' if schedule.is_regional else node_id}"
