"""Callbacks between the packages are connected in `rs3gw/wiring.py`, and only there."""

import importlib
import re

import pytest

from cluster.services import hooks
from replication.jobs.turns import kinds
from replication.log import registers
from replication.models import CopyKind, JobKind
from replication.regions.sync_status import region_reports
from replication.repair.healing import disk_moves, queue_jobs
from rs3gw.common.slots import Slot
from tests.helpers.source_files import ROOT

WIRING = "rs3gw.wiring"
SOURCES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts): path.read_text()
    for package in ("rs3gw", "cluster", "replication")
    for path in (ROOT / package).rglob("*.py")
    if "migrations" not in path.parts
}
SLOTS = [
    (module, name)
    for module, text in SOURCES.items()
    for name in re.findall(r"^(\w+): Slot\[", text, re.MULTILINE)
]
FILLS_A_TABLE = re.compile(
    r"\b(on_leaving|gossip_sections|kinds)(\.(append|extend|insert|update)\(|\[.*\] = )"
    r"|(?<!def )\b(register_scope_secret|registers\.define)\("
)
# A list of callbacks, a function without a body, and a signal of our own.
HOMEMADE_SLOT = re.compile(
    r"^\w+: list\[Callable.*= \[\]$|^\w+: Callable[^=\n]*$|^\w+ = Signal\(", re.MULTILINE
)


def modules_with(pattern):
    return sorted(module for module, text in SOURCES.items() if re.search(pattern, text))


def test_every_slot_is_connected_at_start():
    slots = {one: getattr(importlib.import_module(one[0]), one[1]) for one in SLOTS}
    assert len(slots) > 20
    assert [name for name, slot in slots.items() if not slot.is_connected()] == []


def test_slots_are_connected_only_in_the_wiring_file():
    names = "|".join(name for _, name in SLOTS)
    assert modules_with(rf"\b({names})\.connect\(") == [WIRING]
    qualified = "|".join(rf"{module.rpartition('.')[2]}\.{name}" for module, name in SLOTS)
    assert modules_with(rf"\b({qualified}) = ") == []


def test_tables_of_callbacks_are_filled_only_in_the_wiring_file():
    assert modules_with(FILLS_A_TABLE) == [WIRING]


def test_every_section_of_the_report_is_wired_under_a_name_of_its_own():
    declared = [
        getattr(importlib.import_module(module), name)
        for module, text in SOURCES.items()
        if "from cluster.reports import" in text
        for name in re.findall(r"^(\w+)(?:: .*)? = Section\(", text, re.MULTILINE)
    ]
    for_members, for_regions = hooks.declared_sections(), region_reports.declared_sections()
    assert {one for one in declared if one.for_members} == set(for_members)
    assert {one for one in declared if one.for_region} == set(for_regions)
    for sections in (for_members, for_regions):
        assert len({one.wire_name for one in sections}) == len(sections)


def test_callbacks_are_declared_as_slots():
    # `on_leaving` is a list because programs add to it.
    assert modules_with(HOMEMADE_SLOT) == ["cluster.services.hooks"]
    assert len(HOMEMADE_SLOT.findall(SOURCES["cluster.services.hooks"])) == 1


def test_every_scope_of_registers_is_declared_once_and_wired():
    found = [
        getattr(importlib.import_module(module), name)
        for module, text in SOURCES.items()
        for name in re.findall(r"^(\w+) = (?:registers\.Kind|Kind|replace)\(", text, re.MULTILINE)
    ]
    declared = [kind for kind in found if isinstance(kind, registers.Kind)]
    assert sorted({kind.scope for kind in declared}) == registers.defined_scopes()
    complete = [one for one in declared if one.apply or one.sharing]
    assert [kind.scope for kind in complete if registers.kind_of(kind.scope) is not kind] == []
    # Lower packages read only some fields of these.
    views = {one.scope for one in declared if one.shape is not registers.kind_of(one.scope).shape}
    assert views == {"main-site", "notification_target", "s3_user", "session_end", "shared"}


def test_every_kind_of_job_has_a_function_or_belongs_to_the_queue():
    assert {*CopyKind, *JobKind} - kinds.keys() == {*queue_jobs.KINDS, *disk_moves.DISK_KINDS}


def test_unconnected_slot_raises_when_called():
    with pytest.raises(NotImplementedError, match=r"rs3gw/wiring\.py"):
        Slot()()


def test_connected_slot_refuses_a_second_function():
    slot = Slot()
    slot.connect(max)
    with pytest.raises(AssertionError, match="already connected"):
        slot.connect(min)
    assert slot(1, 2, key=lambda number: -number) == 1
