"""Connects replication with the cluster: gossip, joining and leaving nodes, and keys."""

from functools import partial

from django.db.models.signals import post_save

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeState
from cluster.peer.auth import register_scope_secret
from cluster.services import hooks, joining
from cluster.signals import node_state_changed
from replication.log import (
    applier,
    backfill,
    drain,
    lanes,
    link_reports,
    links,
    progress,
    region_hooks,
    selectors,
)
from replication.log.direct_push import pusher
from replication.log.peer_views import PAIR_PREFIX
from replication.regions import (
    pairing_keys,
    replication_status,
    routing,
    rule_owners,
)
from replication.regions.copying.worker import resync
from replication.regions.gate.batches import Gate
from replication.regions.pairing import INVITE_SCOPE, invite_secrets
from replication.repair import eviction, index_repair, read_repair, returned_members, writer_ids
from replication.repair.anti_entropy import comparisons, gaps
from replication.repair.healing import leaving
from replication.repair.healing.worker import request_round
from rs3gw.common import identity
from rs3gw.storage.models import Bucket


def connect() -> None:
    region_hooks.connect(
        region_hooks.OtherRegions(
            with_shared_settings=pairing_keys.sharing_regions,
            shared_events=lambda name: partial(
                pairing_keys.goes_to, region_name=name, shared=pairing_keys.agreed(name)
            ),
            region_route=routing.region_route,
            copy_again=partial(resync, author=""),
            accepted_secrets=pairing_keys.accepted_secrets,
            gate=Gate,
        )
    )
    applier.on_damaged_rows.append(index_repair.repair_rows)
    node_state_changed.connect(_on_node_state_changed, dispatch_uid="replication-lanes")
    post_save.connect(rule_owners.on_bucket_saved, sender=Bucket)
    hooks.on_joining.append(backfill.copy_from)
    hooks.on_catching_up.append(gaps.fetch_missing)
    hooks.on_copied.append(returned_members.review)
    hooks.on_returning.append(writer_ids.is_old_copy)
    hooks.on_renewing.extend([replication_status.store_own_progress, writer_ids.renew_actor])
    hooks.on_leaving.extend([drain.finish_members, gaps.hand_over, leaving.copy_out])
    hooks.on_shrinking.append(gaps.is_handed_over)
    progress.blockers.append(comparisons.why_tombstones_stay)
    register_scope_secret(PAIR_PREFIX.rstrip(":"), pairing_keys.accepted_secrets)
    register_scope_secret(INVITE_SCOPE, invite_secrets)
    hooks.gossip_sections["frontiers"] = (_frontiers_for_gossip, _save_frontiers_from_gossip)
    hooks.gossip_sections["regions"] = (
        replication_status.for_gossip,
        replication_status.save_from_gossip,
    )
    hooks.gossip_sections["links"] = (link_reports.for_gossip, link_reports.save_from_gossip)
    hooks.gossip_sections["stability"] = (eviction.for_gossip, eviction.save_from_gossip)


def _on_node_state_changed(*, node_id: str = "", new: str = "", **_: object) -> None:
    eviction.note_removal(node_id)
    lanes.ensure_lanes()
    if new == NodeState.ACTIVE:
        links.member_returned(node_id)
        lanes.wake_lanes(node_id)
        pusher.peer(node_id).forgive()
        if node_id == identity.load().node_id:
            # It may have a new disk without any bodies.
            request_round()
    elif new == NodeState.FAILED:
        links.member_failed(node_id)


def _frontiers_for_gossip() -> dict[str, int]:
    return {str(actor): seq for actor, seq in selectors.frontiers().items()}


def _save_frontiers_from_gossip(node_id: str, section: object) -> None:
    """Move the lanes to a member up to what it reports to have applied.

    If it has applied more of this node's changes than this node has, an old copy of this node's
    data was restored while no other node could be asked.
    """
    links.on_member_message(node_id)
    node = cluster_selectors.member(node_id)
    # If this disk's writer is missing, the report is about an earlier disk.
    if not isinstance(section, dict) or node is None or str(node.actor) not in section:
        return
    frontiers = {int(actor): int(seq) for actor, seq in section.items()}
    if writer_ids.is_behind(frontiers):
        joining.rejoin_as_new()
    read_repair.note_frontiers(node_id, frontiers)
    lanes.confirm_frontiers(node_id, frontiers)
