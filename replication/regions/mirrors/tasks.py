"""Background tasks of mirrors."""

from replication.log.status import member_progress
from replication.regions.copying import job_scheduler
from replication.regions.mirrors import mirror_rules, mirror_states, state_exchange
from rs3gw.common.background_tasks.declarations import Every, background_task

BATCH_EXPIRES_SECONDS = 30.0


def _is_assigned_to_this_node() -> bool:
    return member_progress.is_active_member() and job_scheduler.is_assigned_to_this_node("mirrors")


@background_task("replication.tasks.keep_mirror_rules", Every(2.0, "keep-mirror-rules"))
def keep_mirror_rules(**_: object) -> bool:
    """Give each bucket of a mirror its rule, and remove those that no mirror needs."""
    if not mirror_rules.is_pass_due() or not _is_assigned_to_this_node():
        return True
    if mirror_rules.run_batch():
        keep_mirror_rules.apply_async(expires=BATCH_EXPIRES_SECONDS)
    return False


@background_task(
    "replication.tasks.synchronize_mirrors",
    Every(10.0, "synchronize-mirrors"),
    hangs_after_seconds=300,
)
def synchronize_mirrors(**_: object) -> bool:
    """Learn of mirrors that the other region changed or ended while it was cut off."""
    if not mirror_states.read_all():
        return True
    if _is_assigned_to_this_node():
        state_exchange.synchronize_all()
    return False
