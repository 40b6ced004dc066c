"""One probe brings a paired region's whole report."""

import json
from urllib.parse import unquote

import pytest

from cluster.errors import PeerTimeout
from cluster.peer.serving import Caller
from cluster.reports import UNKNOWN_AFTER_SECONDS
from cluster.transport import PeerClient, PeerResponse
from replication.log.core.link_report_format import LinkStatus, ReportedLink
from replication.regions import tasks
from replication.regions.agreed import receipts
from replication.regions.copying import unchanged_copies
from replication.regions.sync_status import region_statements, region_watch, topology
from replication.regions.sync_status.core.region_contact import ContactState
from replication.repair.anti_entropy import index_fingerprint
from rs3gw.common import clock
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, US, mirror

SECTIONS = (topology.LINKS_SECTION, unchanged_copies.SECTION, region_statements.SECTION)


class Standby:
    """Repeats what a real standby has answered. `change` may alter each answer to a probe."""

    def __init__(self):
        caller = Caller("node-1", f"pair:{US}")
        self.entries = index_fingerprint.entries_hash()
        query = {"sections": "links,entries,statement"}
        self.contact = region_watch.handle_probe.function(caller, query) | {"has_worker": True}
        self.sections = self.contact["sections"]
        self.asked, self.change = [], lambda _names, answer: answer

    def request(self, _method, target, **_):
        self.asked.append(unquote(target).removeprefix("/_cluster/"))
        path, _, names = self.asked[-1].partition("?sections=")
        if path == "contact":
            sections = {name: self.sections[name] for name in names.split(",") if name}
            answer = self.change(names, self.contact | {"sections": sections})
        else:
            answer = self.sections[path.rpartition("/")[2]]
        return PeerResponse(200, None, json.dumps(answer).encode())

    def round(self):
        """Run the tasks that concern reports once, and return what they have requested."""
        self.asked.clear()
        tasks.watch_regions()
        tasks.fetch_statements()
        tasks.recheck_links()
        tasks.sample_links()
        tasks.confirm_comparisons()
        return self.asked


@pytest.fixture
def standby(regions, monkeypatch):
    """Run the test in the main region of a mirror, after its first probe of the standby."""
    us, eu = regions
    assert us.put("books") == us.put("books/a", "old") == 200
    mirror(us, eu)
    with eu.entered():
        made = Standby()
    monkeypatch.setattr(PeerClient, "request", made.request)
    with us.entered():
        made.round()
        yield made


def known():
    return {one.name for one in SECTIONS if one.received(EU).value is not None}


def state():
    return region_watch.contacts()[EU].state


def test_idle_region_is_asked_once_a_round_and_only_for_what_is_due(standby, monkeypatch):
    assert standby.round() == ["contact?sections=links,entries,statement"]
    assert known() == {"links", "entries", "statement"}
    assert unchanged_copies.SECTION.received(EU).value == standby.entries != ""
    assert standby.round() == ["contact?sections=statement"]
    monotonic = clock.monotonic
    monkeypatch.setattr(clock, "monotonic", lambda: monotonic() + 60)
    assert standby.round() == ["contact?sections=links,entries,statement"]
    monkeypatch.setattr(clock, "monotonic", lambda: monotonic() + 61 + UNKNOWN_AFTER_SECONDS)
    assert known() == set()


def test_probe_alone_records_what_a_region_says_about_its_copies(standby):
    standby.sections["statement"]["obstacle"] = "It has paused a rule."
    tasks.watch_regions()
    assert receipts.last_statement(EU).obstacle == "It has paused a rule."


def test_node_that_joins_makes_no_statement_so_the_region_is_asked(standby):
    standby.change = lambda _, answer: (
        answer | {"sections": {**standby.sections, "statement": None}}
    )
    assert standby.round()[1:] == ["copies/statement"]


def test_troubled_link_is_reported_in_each_round(standby):
    link = ReportedLink(kind="region", destination=US, way=LinkStatus.FAILS)
    standby.sections["links"]["links"] = [link.to_json()]
    standby.round()
    assert standby.round() == ["contact?sections=links,statement"]


def test_malformed_and_newer_sections_harm_neither_the_others_nor_the_contact(standby):
    odd = {"links": {"links": [[1]], "nodes": [1, 1], "read_through": []}, "entries.2": {}}
    standby.change = lambda _, answer: answer | {"sections": answer["sections"] | odd}
    standby.round()
    assert (known(), state()) == ({"entries", "statement"}, ContactState.ANSWERING)


def test_slow_section_does_not_lose_the_region(standby, settings):
    def time_out_with_sections(names, answer):
        if names:
            raise PeerTimeout("No answer.")
        return answer

    settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS = 0.0
    standby.change = time_out_with_sections
    for _ in range(3):
        assert standby.round()[1:3] == ["contact", "copies/statement"]
    assert state() is ContactState.ANSWERING
