"""Exchanges status reports with paired regions, as a part of the periodic probe of each region.

A node's status report consists of sections, one for each subject (see `cluster.reports`).
`region_watch` regularly sends each paired region a request, the probe, to see whether the region is
up. The probe's query names the sections that this node wants refreshed (`query_for`), the other
region puts them into its answer (`produce`), and this node stores them (`receive`).

A region is a cluster of nodes, and a paired region is one that this region replicates with. The
argument `region` is always the name of the other region. A section's `wire_name` is its name in
queries and answers: its `name`, with its version appended if that is above 1.
"""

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

# The seconds between two probes of a region. It is at most a minute, so that the region's sections
# are refreshed well before they expire.
INTERVAL_SECONDS = min(settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS, 60.0)
# Returns the sections that paired regions may ask for. A `Slot` is a callback whose function is
# supplied later, in this case by `rs3gw.wiring`. The `[]` says that it takes no arguments.
declared_sections: Slot[[], Sequence[Section[Any]]] = Slot()


def query_for(region: str) -> ContactQuery:
    """Return the query of the next probe of a region, which names the sections that are due.

    A section is due if its stored value would be too old by the time of the following probe.
    """
    due = [section.wire_name for section in declared_sections() if _is_due(section, region)]
    return {"sections": ",".join(due)} if due else {}


def _is_due(section: Section[Any], region: str) -> bool:
    """Return whether this node's stored value of a section expires before the following probe."""
    age_seconds_max = section.age_seconds_max(region)
    if age_seconds_max is None:
        # This node does not need the section from that region.
        return False
    # Look only at what this process has received, without asking the node's other processes. A
    # value that has never arrived has an infinite age.
    stored = section.received(region, asks_others=False)
    return stored.age_seconds + INTERVAL_SECONDS > age_seconds_max


def produce(region: str, query: ContactQuery) -> dict[str, object]:
    """Return this node's values of the sections that a probe sent by `region` asks for."""
    return reports.produce_all(_named_in(query), region)


def receive(region: str, client: PeerClient, query: ContactQuery, answer: ContactAnswer) -> None:
    """Store the sections in a region's answer to a probe, and call each section's `on_arrival`.

    An answer without `sections` comes from release 0.5.0. `client` is then used for a second
    request.
    """
    values_by_section = (
        answer["sections"] if "sections" in answer else _ask_for_links(client, query)
    )
    reports.receive_all(_named_in(query), region, values_by_section)


def _named_in(query: ContactQuery) -> list[Section[Any]]:
    """Return the declared sections that a query names. Unknown names are ignored."""
    names = query.get("sections", "").split(",")
    return [section for section in declared_sections() if section.wire_name in names]


# The decorator only marks the function as needed for release 0.5.0. It changes nothing.
@fallback_for(Level.V0_5_0)
def _ask_for_links(client: PeerClient, query: ContactQuery) -> dict[str, object]:
    """Fetch the section "links" from a region of 0.5.0, which has a separate endpoint for it.

    The result is empty if the query does not ask for that section, or if the request fails.
    """
    if any(section.name == "links" for section in _named_in(query)):
        with suppress(PeerError):
            # The request has no arguments.
            return {"links": call(client, LINKS, None)}
    return {}
