"""Turns a region's answers about a whole bucket into receipts.

A job keeps the tally of its current bucket in its progress, so that any node can go on with it.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from cluster import selectors as cluster
from cluster.core.node import Liveness
from replication.core.rules import Rule
from replication.log.bucket_state import SHARD_MASK
from replication.log.status import rule_index
from replication.log.status.selectors import frontiers
from replication.models import AppliedActor, CopyJob, MemberFrontier
from replication.regions.agreed import receipts
from replication.regions.copying.local_versions import Selection
from replication.regions.core.receipt_values import KEYS_MAX, Receipt
from rs3gw.common import clock, identity
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import Bucket

# The option of a job that runs only for a receipt. Its value are the retired writers.
RECOUNT = "recount"
_remote_writers = prepared(
    AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True)
)
_settled_by_disk = prepared(MemberFrontier.objects.values_list("actor", "settled"))


def writers_of_other_regions() -> frozenset[int]:
    """Return the writers of other regions, including those that only other members know."""
    actors = set(_remote_writers())
    for disk, settled in _settled_by_disk():
        actors |= {int(actor) for actor in settled if int(actor) & ~SHARD_MASK != disk}
    return frozenset(actors)


def current_writers() -> set[int]:
    return {identity.load().actor, *(node.actor for node in cluster.registered_peers())}


def retired_writers() -> set[int]:
    """Return this region's writers that no member uses any more; no lane reports on them."""
    own = frontiers().keys() - writers_of_other_regions()
    return {actor & ~SHARD_MASK for actor in own} - current_writers()


def absent_frontiers() -> dict[int, int]:
    """Return how far this node has the changes of each writer whose member is down."""
    absent = {node.actor for node in cluster.registered_peers() if node.liveness == Liveness.FAILED}
    known = frontiers() if absent else {}
    return {actor: seq for actor, seq in known.items() if actor & ~SHARD_MASK in absent}


def _counted_writers(retired: Iterable[int] = ()) -> Receipt:
    """Return a receipt with the writers for whose lanes a pass that begins now stands in."""
    through = {str(actor): seq for actor, seq in absent_frontiers().items()}
    return Receipt(retired=tuple(sorted({*retired_writers(), *retired})), through=through)


def begin_or_continue(job: CopyJob, selection: Selection) -> None:
    """Go back to a bucket's first key if the answers so far were about something else."""
    receiver = receipts.receiver_id(job.region)
    rules = [
        rule
        for rule in _rules_of(job.region, selection.bucket)
        if rule in selection.ranked and not rule.is_paused and job.rule in ("", rule.name)
    ]
    incarnation = selection.bucket.incarnation
    bases = {rule.name: receipts.basis_of(rule, incarnation, receiver) for rule in rules}
    if has_begun(job) and job.tally and job.tally["bases"] == bases:
        return
    if bases:
        job.cursor_key = ""
    counted = _counted_writers(job.options.get(RECOUNT, ())) if bases else Receipt()
    reshaped = {
        rule.name: rule.past.reshaped_ms for rule in rules if rule.name in selection.outdated
    }
    clean = {name: replace(counted, basis=basis) for name, basis in bases.items()}
    job.tally = {
        "bases": bases,
        "retired": list(counted.retired),
        "through": counted.through,
        "reshaped": reshaped,
        "is_confirmed": not _changed(clean),
        "differing": 0,
        "keys": [],
    }


def has_begun(job: CopyJob) -> bool:
    """Return whether a job is in the middle of its current bucket."""
    return bool(job.cursor_key) or "span" in job.tally


def is_confirmed(job: CopyJob) -> bool:
    """Return whether a job's current bucket had complete receipts when the job came to it."""
    return bool(job.tally["is_confirmed"])


def note_differing(job: CopyJob, count: int, keys: Sequence[str] = ()) -> None:
    job.tally["differing"] += count
    job.tally["keys"] = [*job.tally["keys"], *keys][:KEYS_MAX]


def finish(job: CopyJob) -> None:
    tally = job.tally
    result = Receipt(
        differing=tally["differing"],
        keys=tuple(tally["keys"]),
        retired=tuple(tally["retired"]),
        through=tally.get("through", {}),
    )
    reshaped = {} if result.differing else tally.get("reshaped", {})
    # A dry run sends nothing, so its result must not keep the job away that does.
    if not (job.is_dry_run and result.differing) or is_confirmed(job):
        by_rule = {
            name: replace(result, basis=basis, reshaped_ms=reshaped.get(name, 0))
            for name, basis in tally["bases"].items()
        }
        receipts.save(_changed(by_rule))


def report_differences_so_far(job: CopyJob) -> None:
    """Add to the valid receipts what a job has found in a part of its bucket."""
    worse = {}
    for name, basis in job.tally["bases"].items():
        stored = receipts.read(name)
        new = [key for key in job.tally["keys"] if not stored.may_lack(key)]
        differing = max(job.tally["differing"], stored.differing + len(new))
        if stored.basis == basis and differing > stored.differing:
            worse[name] = replace(stored, differing=differing, keys=(*stored.keys, *new)[:KEYS_MAX])
    receipts.save(_changed(worse))


def record_equal(region: str, receiver: str, buckets: Iterable[Bucket]) -> None:
    """Record that a region has answered with the same digests; read `receiver` before asking."""
    counted = _counted_writers()
    by_rule = {
        rule.name: replace(counted, basis=receipts.basis_of(rule, one.incarnation, receiver))
        for one in buckets
        for rule in _rules_of(region, one)
    }
    receipts.save(_changed(by_rule))


def _rules_of(region: str, bucket: Bucket) -> list[Rule]:
    rules = rule_index.rules_to_region(region).by_bucket.get(bucket.name, ())
    return [rule for rule in rules if rule.owner in ("", bucket.owner)]


def _changed(by_rule: Mapping[str, Receipt]) -> dict[str, Receipt]:
    """Return the receipts that say something new, as they are to be stored."""
    changed = {}
    for name, found in by_rule.items():
        stored = receipts.read(name)
        through = dict(stored.through if stored.basis == found.basis else {})
        through |= {actor: max(seq, through.get(actor, 0)) for actor, seq in found.through.items()}
        merged = replace(
            found,
            at_ms=stored.at_ms,
            retired=tuple(sorted({*found.retired, *stored.retired})),
            through=through,
            reshaped_ms=max(found.reshaped_ms, stored.reshaped_ms),
        )
        # The same keys may lack newer versions now.
        if found.differing or merged != stored:
            changed[name] = replace(merged, at_ms=clock.now_ms())
    return changed
