"""Works out how much of a shared bandwidth limit this node may use for replication.

A shared limit applies to all nodes of a region (a cluster) together. Each node owns an equal part
of the limit, and lends what it does not use to the other nodes (see `limit_lending`). A node's
"share" is its own part plus the loans that it has received. Parts, loans and shares are all
fractions of the limit, from 0 to 1. `throttling` calls `own_share` to get this node's sending rate.

This module learns of the loans from the other nodes' reports. While a limit is in use, every node
reports its demand and its loans about once a second, by gossip. A report is valid ("fresh") for
only a few seconds. A node that is cut off from the others therefore soon loses the loans that it
has received, and falls back to its own part.

A limit's name has the form `scope/name`, such as `bucket/photos`.
"""

from collections import defaultdict
from collections.abc import Mapping

from django.conf import settings

from cluster import selectors as cluster_selectors
from replication.log.core import limit_lending
from replication.log.core.link_report_format import ReportedLimit
from replication.log.status import link_reports
from rs3gw.common.cache import Expiring

# A report, and so a loan, is valid for this many rounds of gossip, but for at least
# `FRESH_SECONDS_MIN` seconds.
FRESH_ROUNDS = 3
FRESH_SECONDS_MIN = 5.0
# For how many seconds the received loans are cached. The code that sends data asks for the share
# very often.
LOANS_REFRESH_SECONDS = 0.25
# What one node has reported about each limit (its demand and its loans), by the limit's name.
Limits = Mapping[str, ReportedLimit]


def _fresh_limits(node_id: str) -> Limits:
    """Return the limits in a node's last report, or {} if that report is missing or too old."""
    # `SECTION` is the section of each gossip message that carries these reports.
    received = link_reports.SECTION.received(node_id)
    report = received.value
    seconds_max = max(FRESH_SECONDS_MIN, FRESH_ROUNDS * settings.RS3GW_GOSSIP_INTERVAL_SECONDS)
    return report.limits if report and received.age_seconds <= seconds_max else {}


def fresh_reports() -> dict[str, Limits]:
    """Return the valid reports of the other nodes by node ID, leaving out the empty ones."""
    reports = {peer.node_id: _fresh_limits(peer.node_id) for peer in cluster_selectors.peers()}
    return {node_id: limits for node_id, limits in reports.items() if limits}


def sharing_nodes() -> int:
    """Return the number of nodes among which a limit is divided, including this node.

    A node that seems to be down is counted too, because it may only be cut off and still be
    sending. Nodes that have left the region, or have never become full members, are not counted.
    """
    return 1 + sum(peer.is_counted for peer in cluster_selectors.peers())


def _read_loans() -> dict[str, list[float]]:
    """Return the fractions that the other nodes lend to this node, by the name of the limit."""
    own_id = cluster_selectors.self_info().node_id
    loans = defaultdict(list)
    for limits in fresh_reports().values():
        for name, reported in limits.items():
            lent_by_borrower = reported.loans
            loans[name].append(lent_by_borrower.get(own_id, 0.0))
    return dict(loans)


_loans = Expiring(_read_loans, LOANS_REFRESH_SECONDS)


def own_share(name: str) -> float:
    """Return the fraction of the limit `name`, such as `bucket/photos`, for this node's use now."""
    loans_by_limit = _loans.get()
    return limit_lending.allowed_share(loans_by_limit.get(name, []), sharing_nodes())
