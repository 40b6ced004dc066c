"""Fetches status information from paired regions, and answers their status requests.

A region is a cluster of nodes, and a paired region is one that this region replicates with.
`region_watch` regularly sends each paired region a request, the *probe*, to see whether that region
is up. The probe also fetches status information, which is divided into *sections*, one for each
subject (see `cluster.reports`):

1. The asking node calls `query_for`, which names the sections whose stored values are getting old.
2. The answering node calls `produce`, and puts the result into its answer.
3. The asking node calls `receive`, which stores the new values.

On both sides, the argument `region` is the name of the other region. A section's `wire_name`
identifies the section in queries and answers: it is the `name`, plus the version if above 1.
"""

from collections.abc import Sequence
from typing import Any

from django.conf import settings

from cluster import reports
from cluster.reports import Section
from replication.regions.region_endpoints import ContactAnswer, ContactQuery
from rs3gw.common.slots import Slot

# The seconds between two probes of a region. It is at most a minute, so that the region's sections
# are refreshed well before they count as unknown (`reports.UNKNOWN_AFTER_SECONDS`).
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
    """Return whether a section's stored value would pass its maximum age by the next probe."""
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


def receive(region: str, query: ContactQuery, answer: ContactAnswer) -> None:
    """Store the sections in a region's answer to a probe, and run their `on_arrival` callbacks."""
    reports.receive_all(_named_in(query), region, answer["sections"])


def _named_in(query: ContactQuery) -> list[Section[Any]]:
    """Return the declared sections that a query names. Unknown names are ignored."""
    names = query.get("sections", "").split(",")
    return [section for section in declared_sections() if section.wire_name in names]
