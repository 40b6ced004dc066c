"""Reads and writes the `TakenVersion` records, which say what became of each of MinIO's versions.

A takeover copies the object versions on the drives of a stopped MinIO into this region (cluster).
The catalog (`minio_catalog`) lists those versions as `ListedVersion`s, and each gets a record in
the database with a `TakenState`. A state is "settled" if MinIO's files of the version are no longer
needed: the copy is verified or repaired, or a client has replaced it. The unsettled states are:

- wrong: the copy has wrong bytes;
- unverified: MinIO has recorded nothing that could verify the copy;
- missing: the version could not be copied;
- unexplained: there is no copy, and it is unknown whether a client has deleted it.

`commit.run` calls a function in a write transaction.
"""

from collections.abc import Sequence
from functools import partial
from itertools import chain

from django.db.models import Exists, OuterRef, QuerySet

from replication.models import TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.drives import minio_catalog
from rs3gw.storage import commit, selectors
from rs3gw.storage.core.objects import NULL_VERSION, WRONG_BYTES
from rs3gw.storage.models import Bucket, BucketState, ObjectVersion

# The records of some keys of one bucket, by key and version id.
Records = dict[tuple[str, str], TakenVersion]
# How many records one transaction writes, so that clients' writes need not wait long for it.
ROWS_PER_COMMIT = 200
# A record in one of these states applies only while the stored version still has this field in its
# `headers.imported`. Every imported version has the field "etag" there, and a version that a client
# has written does not.
_REQUIRED_IMPORT_FIELDS = {TakenState.WRONG: WRONG_BYTES, TakenState.UNVERIFIED: "etag"}


def of_keys(bucket: str, keys: Sequence[str]) -> Records:
    """Return the records of all versions of these keys, by key and version id."""
    records: Records = {}
    for start in range(0, len(keys), selectors.KEYS_PER_BATCH):
        batch = keys[start : start + selectors.KEYS_PER_BATCH]
        for record in TakenVersion.objects.filter(bucket=bucket, key__in=batch):
            records[record.key, record.version_id] = record
    return records


def record_of(records: Records, version: ListedVersion) -> TakenVersion | None:
    """Return the record of a version; None if it has none, or MinIO has overwritten it since.

    Only the version with the id `null`, of a bucket without versioning, can be overwritten.
    """
    record = records.get((version.key, version.version_id))
    if record is None:
        return None
    is_overwritten = version.version_id == NULL_VERSION and record.modified_ms < version.modified_ms
    return None if is_overwritten else record


def new_record(bucket: str, version: ListedVersion, state: TakenState) -> TakenVersion:
    """Return an unsaved record that gives a version this state."""
    return TakenVersion(
        bucket=bucket,
        key=version.key,
        version_id=version.version_id,
        modified_ms=version.modified_ms,
        etag=version.tag,
        size_bytes=version.size_bytes,
        state=state,
    )


def save(records: Sequence[TakenVersion]) -> None:
    """Insert records, replacing any existing record of the same version."""
    for start in range(0, len(records), ROWS_PER_COMMIT):
        store = partial(
            TakenVersion.objects.bulk_create,
            records[start : start + ROWS_PER_COMMIT],
            update_conflicts=True,
            unique_fields=["bucket", "key", "version_id"],
            update_fields=["modified_ms", "etag", "size_bytes", "state", "is_removed"],
        )
        commit.run(store)


def forget_unlisted(bucket: str) -> None:
    """Delete the records of missing versions that the catalog no longer lists.

    A drive that has returned can show that a version which seemed missing was deleted at MinIO.
    """
    missing = TakenVersion.objects.filter(bucket=bucket, state=TakenState.MISSING)
    for pk, key, version_id in list(missing.values_list("pk", "key", "version_id")):
        # Read the versions of one key: this key, or else the next key in the catalog.
        versions_per_key = minio_catalog.keys_from(bucket, key, 1)
        listed_ids = {(version.key, version.version_id) for version in chain(*versions_per_key)}
        if (key, version_id) not in listed_ids:
            commit.run(TakenVersion.objects.filter(pk=pk).delete)


def has_unsettled_listed(bucket: str) -> bool:
    """Return whether the catalog lists any version of this bucket without a settled record."""
    from_key = ""
    # Each batch has one list of versions for each key.
    while versions_per_key := minio_catalog.keys_from(bucket, from_key, selectors.KEYS_PER_BATCH):
        keys = [versions[0].key for versions in versions_per_key]
        records = of_keys(bucket, keys)
        for version in chain(*versions_per_key):
            record = record_of(records, version)
            if record is None or record.state not in SETTLED_STATES:
                return True
        # Continue with the smallest possible key after the last one.
        from_key = f"{keys[-1]}\0"
    return False


def in_state(state: TakenState) -> QuerySet[TakenVersion]:
    """Return the records in a state, except unsettled records that no longer apply.

    A wrong or unverified record stops applying when a client deletes or overwrites the version. A
    missing or unexplained record stops applying when a client deletes the bucket.
    """
    rows = TakenVersion.objects.filter(state=state)
    if state in SETTLED_STATES:
        return rows
    if state not in _REQUIRED_IMPORT_FIELDS:
        # The state is missing or unexplained.
        return rows.filter(bucket__in=Bucket.objects.filter(state=BucketState.LIVE).values("name"))
    still_imported = ObjectVersion.objects.filter(
        bucket__name=OuterRef("bucket"),
        key=OuterRef("key"),
        version_id=OuterRef("version_id"),
        headers__imported__has_key=_REQUIRED_IMPORT_FIELDS[state],
    )
    return rows.filter(Exists(still_imported))


def named(state: TakenState, names_max: int = minio_catalog.NAMED_MAX) -> minio_catalog.Named:
    """Return the number of versions in a state, and up to `names_max` of them as `bucket/key`."""
    rows = in_state(state)
    examples = rows.values_list("bucket", "key")[:names_max]
    names = sorted(f"{bucket}/{key}" for bucket, key in examples)
    # Without any name, the query for the count is saved.
    count = rows.count() if names else 0
    return minio_catalog.Named(count, names)
