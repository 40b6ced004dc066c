"""Sections of the report are checked, kept and aged alike, and none of them harms another."""

import json

import pytest
from django.db import OperationalError

from cluster import reports
from cluster.reports import Received, Section
from cluster.services import hooks as service_hooks
from rs3gw.common import clock

DECLARED = service_hooks.declared_sections()


def counter(name="count", **changes):
    return Section(name, int, **{"for_members": lambda: 1, "is_kept": True, **changes})


def fail(*_):
    raise RuntimeError("a fault")


def test_section_is_unknown_before_it_arrives_and_when_it_is_old(monkeypatch):
    now, section = [1000.0], counter()
    monkeypatch.setattr(clock, "monotonic", lambda: now[0])
    assert section.received("node-2").value is None

    section.receive("node-2", 0)
    now[0] += 30
    assert section.received("node-2") == Received(0, 30)
    assert section.received("node-3").value is None

    section.receive("node-2", "malformed")
    now[0] += reports.UNKNOWN_AFTER_SECONDS
    assert section.received("node-2") == Received(None, 30 + reports.UNKNOWN_AFTER_SECONDS)


def test_node_and_region_of_one_name_are_kept_apart():
    of_nodes, of_regions = counter(), counter(for_members=None, for_region=len)
    of_nodes.receive("west", 5)
    assert (of_nodes.received("west").value, of_regions.received("west").value) == (5, None)


def test_other_version_of_a_section_is_not_read_as_this_one():
    first, second = counter(), counter(version=2)
    sent = reports.produce_all([second])
    reports.receive_all([first], "node-2", sent)
    assert (sent, first.received("node-2").value) == ({"count.2": 1}, None)


def test_section_that_cannot_be_produced_is_left_out_and_logged_once(caplog):
    sections = [counter("broken", for_members=fail), counter()]
    assert [reports.produce_all(sections) for _ in range(3)] == [{"count": 1}] * 3
    assert len(caplog.records) == 1


def test_busy_database_is_raised_after_the_other_sections_were_applied():
    def busy(*_):
        raise OperationalError("database is locked")

    good = counter()
    with pytest.raises(OperationalError):
        reports.receive_all([counter("a", on_arrival=busy), good], "node-2", {"a": 1, "count": 2})
    assert good.received("node-2").value == 2


@pytest.mark.parametrize("section", DECLARED, ids=lambda section: section.name)
def test_declared_section_reads_its_own_value_and_survives_any_other(seeded, section, caplog):
    seeded("node-2")
    caplog.clear()
    section.receive("node-2", json.loads(json.dumps(section.produce())))
    assert "malformed" not in caplog.text
    for sent in (None, True, -1, "text", [], [[]], [{}], {}, {"a": []}, {"1": {"2": None}}):
        section.receive("node-2", sent)
    assert f"node-2 sent a malformed section {section.name}" in caplog.text
