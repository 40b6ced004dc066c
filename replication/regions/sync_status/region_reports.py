"""Exchanges the sections of the report with paired regions, inside the probes of `region_watch`."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from django.conf import settings

from cluster import reports
from cluster.errors import PeerError
from cluster.reports import Section
from cluster.rpc import call
from cluster.transport import PeerClient
from replication.regions.region_endpoints import LINKS, ContactAnswer, ContactQuery
from rs3gw.common.releases import Level, fallback_for
from rs3gw.common.slots import Slot

# A region is probed at least this often, so that its sections stay current.
INTERVAL_SECONDS = min(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, 60.0)
# Returns the sections of the report that paired regions may ask for.
declared_sections: Slot[[], Sequence[Section[Any]]] = Slot()


def query_for(region: str) -> ContactQuery:
    """Return the query for the sections of a region that would be too old by the next probe."""
    due = [
        section.wire_name
        for section in declared_sections()
        if (seconds_max := section.age_seconds_max(region)) is not None
        and section.received(region, asks_others=False).age_seconds + INTERVAL_SECONDS > seconds_max
    ]
    return {"sections": ",".join(due)} if due else {}


def produce(region: str, query: ContactQuery) -> dict[str, object]:
    """Return the sections that a region asks for."""
    return reports.produce_all(_named_in(query), region)


def receive(region: str, client: PeerClient, query: ContactQuery, answer: ContactAnswer) -> None:
    """Keep and apply the sections with which a node of a region has answered a query."""
    sent = answer["sections"] if "sections" in answer else _ask_for_links(client, query)
    reports.receive_all(_named_in(query), region, sent)


def _named_in(query: ContactQuery) -> list[Section[Any]]:
    names = query.get("sections", "").split(",")
    return [section for section in declared_sections() if section.wire_name in names]


@fallback_for(Level.V0_5_0)
def _ask_for_links(client: PeerClient, query: ContactQuery) -> dict[str, object]:
    if any(section.name == "links" for section in _named_in(query)):
        with suppress(PeerError):
            return {"links": call(client, LINKS, None)}
    return {}
