"""Backup schedules. Their keys are never exported."""

from dataclasses import asdict

from rs3gw.backup import scheduling
from rs3gw.backup_status.backup_registers import SCHEDULES
from rs3gw.backup_status.core import backup_plans
from rs3gw.backup_status.core.backup_plans import BadPlan, Plan, Scope
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import KEY, SECRET, Section, to_json_value


def _fields_of(plan: Plan) -> Fields:
    return dict(to_json_value(asdict(plan)))


def _validate_fields(name: str, fields: Fields) -> Fields:
    backup_plans.check_name(name)
    try:
        return {**fields, **_fields_of(backup_plans.changed(Plan(), fields))}
    except BadPlan as error:
        raise BadField(error.message, error.field) from None


def _save(change: Change, author: str) -> None:
    fields = {**change.after, "secret_key": change.secret, "key": change.key}
    # On a node, naming `keep` would shorten the time of the existing backups. The default of
    # `scope` depends on the members.
    for name in {"keep", "scope"} - change.new_values().keys():
        del fields[name]
    scheduling.save(change.name, fields, author=author)


BACKUPS = Section(
    kind=SectionSchema(
        section="backups",
        noun="backup schedule",
        defaults={**_fields_of(Plan(scope=Scope.REGION)), KEY: "", SECRET: ""},
        kept=frozenset({"scope"}),
        create_only=frozenset({KEY, SECRET}),
        check=_validate_fields,
    ),
    permission=scheduling.MAY_CHANGE,
    read=lambda: {name: _fields_of(one.plan) for name, one in SCHEDULES.read_all().items()},
    save=_save,
    remove=lambda name, author: scheduling.remove(name, author=author),
    needs_secret=lambda fields: bool(fields["endpoint"]),
)
