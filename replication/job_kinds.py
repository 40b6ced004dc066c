"""Registers every kind of job with the function that runs it."""

from replication.jobs.turns import Kind, kinds
from replication.models import Comparison, CopyKind, JobKind
from replication.regions.copying import removal, single_object
from replication.regions.copying.walk import copy_or_compare
from replication.regions.copying.worker import require_rule, with_connection
from replication.regions.importing import imports
from replication.repair.anti_entropy import comparisons
from replication.repair.healing import leaving, scrub, walk


def define() -> None:
    copying = Kind(work=with_connection(copy_or_compare), check=require_rule)
    region_jobs: dict[str, Kind] = {
        CopyKind.BACKFILL: copying,
        CopyKind.RESYNC: copying,
        CopyKind.VERIFY: copying,
        CopyKind.LEAVE: Kind(
            work=with_connection(removal.remove_copies),
            started_by='Edit the rule with "left": "remove"; that starts such a job.',
        ),
        CopyKind.OBJECT: Kind(
            work=with_connection(single_object.copy_object),
            started_by="Use POST /api/trace/copy/ for one object.",
        ),
        CopyKind.IMPORT: Kind(
            work=imports.run_import,
            is_due=imports.is_due,
            started_by="Use POST /api/imports/ for a bucket.",
        ),
    }
    node_jobs: dict[str, Kind] = {
        JobKind.AUDIT: Kind(work=walk.check_all),
        JobKind.REBUILD: Kind(work=walk.check_all),
        JobKind.REPAIR: Kind(work=walk.fetch_known_missing),
        JobKind.DRAIN: Kind(work=leaving.copy_bodies_out),
        JobKind.SCRUB: Kind(work=scrub.read_all),
        Comparison.kind: Kind(work=comparisons.compare, ends_on_error=True),
    }
    kinds.update(region_jobs | node_jobs)
