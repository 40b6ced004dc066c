"""Faults that the product has had. `--put-back NAME` shows whether lives find one."""

from dataclasses import replace

from replication.repair.placement import plan_room
from replication.repair.protection import protection_goal
from rs3gw.backup import newer_index
from rs3gw.backup_status import index_copies, other_instances
from rs3gw.backup_status.core import retention
from rs3gw.common import clock
from rs3gw.kms import version_checks
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.core.generations import Age, Expected

FAULTS = {}


def fault(put_back):
    FAULTS[put_back.__name__] = put_back


def _start_despite(state):
    refuse = newer_index.refuse_start
    newer_index.refuse_start = lambda: newer_index.database_state() is state or refuse()


def _overlook(age):
    age_of = Expected.age_of
    Expected.age_of = lambda *given: Age.SAME if age_of(*given) is age else age_of(*given)


@fault
def empty_database_erases_the_index():
    _start_despite(newer_index.Database.EMPTY)
    _overlook(Age.NEWER)
    is_ended = index_copies.is_ended
    index_copies.is_ended = lambda: protection_goal.current() is None or is_ended()


@fault
def old_database_replaces_the_index():
    _start_despite(newer_index.Database.OWN)
    _overlook(Age.NEWER)


@fault
def returning_disk_is_believed():
    _overlook(Age.OLDER)
    with_state = Disk.with_state
    Disk.with_state = lambda disk, *change: replace(
        with_state(disk, *change), is_indexed=disk.is_indexed, returned_ms=disk.returned_ms
    )


@fault
def scheme_changes_without_room():
    plan_room.lack_of_room = lambda *_, **__: ""


@fault
def spare_expires_the_backups_of_production():
    other_instances.own_line = str


@fault
def monthly_backups_expire_by_the_clock():
    expired = retention.expired

    def expired_by_age(made_at, rule, *, newest, now, spared):
        oldest = clock.now() - rule.periods[-1] * 31 * 86_400
        older = sorted((name for name in made_at if name <= newest), reverse=True)[rule.keep :]
        too_old = [name for name in older if made_at[name] < oldest and name not in spared]
        return [*too_old, *expired(made_at, rule, newest=newest, now=now, spared=spared)]

    retention.expired = expired_by_age


@fault
def key_of_protected_versions_is_erased():
    version_checks.first_refusal = lambda *_, **__: ""
