"""What the other nodes of the region have lately reported about their use of bandwidth limits.

These reports come every second while a limit is in use, and count for a few seconds only: a node
that is cut off soon loses its loans, and falls back to its own part.
"""

from collections import defaultdict
from collections.abc import Mapping

from django.conf import settings

from cluster import selectors as cluster_selectors
from replication.log.core import limit_lending
from replication.log.core.link_report_format import ReportedLimit
from replication.log.status import link_reports
from rs3gw.common.cache import Expiring

# A report, and so a loan, counts for this many rounds of gossip, and for `FRESH_SECONDS_MIN`.
FRESH_ROUNDS = 3
FRESH_SECONDS_MIN = 5.0
LOANS_REFRESH_SECONDS = 0.25
Limits = Mapping[str, ReportedLimit]


def _fresh_limits(node_id: str) -> Limits:
    last = link_reports.SECTION.received(node_id)
    seconds_max = max(FRESH_SECONDS_MIN, FRESH_ROUNDS * settings.RS3GW_GOSSIP_INTERVAL_SECONDS)
    return last.value.limits if last.value and last.age_seconds <= seconds_max else {}


def fresh_reports() -> dict[str, Limits]:
    """Return the limits that each member is using or lending now; other members are left out."""
    reports = {peer.node_id: _fresh_limits(peer.node_id) for peer in cluster_selectors.peers()}
    return {node_id: limits for node_id, limits in reports.items() if limits}


def sharing_nodes() -> int:
    """Return among how many nodes a limit is divided. One that is down may only be cut off."""
    return 1 + sum(peer.is_counted for peer in cluster_selectors.peers())


def _read_loans() -> dict[str, list[float]]:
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
