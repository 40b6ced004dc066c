"""Schedules of fail-over drills, by the other region."""

from dataclasses import asdict

from replication.regions.failover import drills
from replication.regions.failover.drills import DrillSchedule
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section


def _validate_fields(name: str, fields: Fields) -> Fields:
    drills.check_schedule(DrillSchedule(**fields))
    if not any(fields.values()):
        raise ValueError("give interval_seconds or a target, or leave it out")
    return fields


def _save(change: Change, author: str) -> None:
    drills.save_schedule(change.name, DrillSchedule(**change.after), author=author)


DRILLS = Section(
    kind=SectionSchema(
        section="drills",
        noun="drill schedule",
        defaults=asdict(DrillSchedule()),
        check=_validate_fields,
    ),
    permission="replication.change_copyjob",
    read=lambda: {region: asdict(one) for region, one in drills.schedules().items()},
    save=_save,
    remove=lambda region, author: drills.save_schedule(region, DrillSchedule(), author=author),
)
