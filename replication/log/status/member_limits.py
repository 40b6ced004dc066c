"""Reads the other nodes' reports on shared bandwidth limits, and derives this node's share.

Each node of a region owns an equal part of a shared limit, and lends what it does not use to the
other nodes (see `limit_lending`). While a limit is in use, every node reports its demand and its
loans about once a second, by gossip. A report counts for only a few seconds. A node that is cut off
from the others therefore soon loses its loans, and falls back to its own part.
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
# For how many seconds the received loans are cached. Senders ask for their share very often.
LOANS_REFRESH_SECONDS = 0.25
# One node's report for each limit, by the limit's name.
Limits = Mapping[str, ReportedLimit]


def _fresh_limits(node_id: str) -> Limits:
    """Return the limits in a node's last report, or {} if that report is missing or too old."""
    last = link_reports.SECTION.received(node_id)
    seconds_max = max(FRESH_SECONDS_MIN, FRESH_ROUNDS * settings.RS3GW_GOSSIP_INTERVAL_SECONDS)
    return last.value.limits if last.value and last.age_seconds <= seconds_max else {}


def fresh_reports() -> dict[str, Limits]:
    """Return the valid reports of the other nodes by node ID, leaving out the empty ones."""
    reports = {peer.node_id: _fresh_limits(peer.node_id) for peer in cluster_selectors.peers()}
    return {node_id: limits for node_id, limits in reports.items() if limits}


def sharing_nodes() -> int:
    """Return the number of nodes among which a limit is divided, including this node.

    A node that seems to be down is counted too, because it may only be cut off and still be
    sending.
    """
    return 1 + sum(peer.is_counted for peer in cluster_selectors.peers())


def _read_loans() -> dict[str, list[float]]:
    """Return the fractions that the other nodes lend to this node, by the name of the limit."""
    own_id = cluster_selectors.self_info().node_id
    loans = defaultdict(list)
    for limits in fresh_reports().values():
        for name, limit in limits.items():
            loans[name].append(limit.loans.get(own_id, 0.0))
    return dict(loans)


_loans = Expiring(_read_loans, LOANS_REFRESH_SECONDS)


def own_share(name: str) -> float:
    """Return the fraction of a shared limit that this node may use now; `name` is `scope/name`."""
    return limit_lending.allowed_share(_loans.get().get(name, []), sharing_nodes())
