"""Schedules of fail-over drills, by the other region."""

from dataclasses import asdict

from replication.regions.failover import drills
from replication.regions.failover.drills import DrillSchedule
from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.sections.section import Order, Section


def _check(name: str, fields: Fields) -> Fields:
    drills.check_schedule(DrillSchedule(**fields))
    if not any(fields.values()):
        raise ValueError("give interval_seconds or a target, or leave it out")
    return fields


def _save(order: Order) -> None:
    wanted = DrillSchedule(**order.change.after)
    drills.save_schedule(order.change.name, wanted, author=order.author)


def _remove(order: Order) -> None:
    drills.save_schedule(order.change.name, DrillSchedule(), author=order.author)


DRILLS = Section(
    kind=Kind(
        section="drills", noun="drill schedule", defaults=asdict(DrillSchedule()), check=_check
    ),
    right="replication.change_copyjob",
    read=lambda: {region: asdict(one) for region, one in drills.schedules().items()},
    save=_save,
    remove=_remove,
)
