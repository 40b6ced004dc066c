"""Faults that the product has had. `--put-back NAME` shows whether lives find one."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from cluster import last_members
from replication.regions.agreed import mirror_terms
from replication.regions.copying import forgotten_deletes
from replication.regions.gate import deleted_buckets
from replication.regions.mirrors import missed_deletions
from replication.repair.placement import plan_room
from replication.repair.protection import protection_goal
from rs3gw.backup.journal import opening
from rs3gw.backup_status import index_copies, other_instances
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.journal_state import Phase
from rs3gw.common import clock
from rs3gw.common.vector_clock import VectorClock
from rs3gw.kms import version_checks
from rs3gw.start import folder_locks, starting
from rs3gw.start.core.evidence import Contents
from rs3gw.start.core.verdict import decide
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.core.generations import Age, Expected

FAULTS = {}


class Fault(NamedTuple):
    """`law` is the one that it breaks in its story in `found`."""

    put_back: Callable
    law: str


def breaks(law):
    return lambda put_back: FAULTS.setdefault(put_back.__name__, Fault(put_back, law))


def _start_despite(contents):
    """Let a start take a database with these contents for one that lacks nothing."""

    def overlooking(evidence):
        if evidence.database.contents is contents:
            database = replace(evidence.database, newer_index="", expects_backups=False)
            history = replace(evidence.history, has_run=contents is Contents.OWN)
            evidence = replace(evidence, database=database, history=history)
        return decide(evidence)

    starting.decide = overlooking


def _overlook(age):
    age_of = Expected.age_of
    Expected.age_of = lambda *given: Age.SAME if age_of(*given) is age else age_of(*given)


@breaks("unfinished")
def empty_database_erases_the_index():
    _start_despite(Contents.EMPTY)
    _overlook(Age.NEWER)
    is_ended = index_copies.is_ended
    index_copies.is_ended = lambda: protection_goal.current() is None or is_ended()


@breaks("two owners")
def second_start_shares_the_drives():
    folder_locks.holder_of, folder_locks.take = lambda _: "", lambda *_: True


@breaks("lost")
def old_database_replaces_the_index():
    _start_despite(Contents.OWN)
    opening.stop_at_older_database = lambda state: state.reset(Phase.OFF)
    _overlook(Age.NEWER)


@breaks("too good")
def returning_disk_is_believed():
    _overlook(Age.OLDER)
    with_state = Disk.with_state
    Disk.with_state = lambda disk, *change: replace(
        with_state(disk, *change), is_indexed=disk.is_indexed, returned_ms=disk.returned_ms
    )


@breaks("unprotected")
def scheme_changes_without_room():
    plan_room.lack_of_room = lambda *_, **__: ""


@breaks("taken")
def spare_expires_the_backups_of_production():
    other_instances.own_line = str


@breaks("released")
def monthly_backups_expire_by_the_clock():
    expired = retention.expired

    def expired_by_age(made_at, rule, *, newest, now, spared):
        oldest = clock.now() - rule.periods[-1] * 31 * 86_400
        older = sorted((name for name in made_at if name <= newest), reverse=True)[rule.keep :]
        too_old = [name for name in older if made_at[name] < oldest and name not in spared]
        return [*too_old, *expired(made_at, rule, newest=newest, now=now, spared=spared)]

    retention.expired = expired_by_age


@breaks("unreadable")
def key_of_protected_versions_is_erased():
    version_checks.first_refusal = lambda *_, **__: ""


@breaks("unequal buckets")
def old_main_site_keeps_its_last_settings():
    mirror_terms.was_main_at = lambda *_: False


@breaks("stale")
def restored_site_brings_a_deleted_bucket_back():
    deleted_buckets.deleted_for_good = lambda *_: VectorClock()
    missed_deletions.send = lambda _: None
    forgotten_deletes.repeat = lambda *_: set()


@breaks("unfinished")
def first_node_forgets_its_region():
    last_members.addresses = list
    _start_despite(Contents.EMPTY)
