"""Reads and writes the `TakenVersion` records, which say what became of each of MinIO's versions.

In a takeover, a node copies the object versions on the drives of a stopped MinIO into rs3gw. Before
MinIO's files may be deleted, every version must be accounted for. So the *catalog*
(`minio_catalog`) lists all versions on the drives as `ListedVersion`s, and the jobs that copy and
verify them give each version a *record* in the database, with a `TakenState`.

A record is *settled* if MinIO's files of the version are no longer needed: the copy in rs3gw is
verified or repaired, or a client has deleted or overwritten it. The unsettled states are:

- `WRONG`: the copy has wrong bytes;
- `UNVERIFIED`: MinIO has stored no checksum or other data that could verify the copy;
- `MISSING`: the version could not be copied;
- `UNEXPLAINED`: there is no copy, and it is unknown whether a client has deleted it.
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
# For these two states, the key in an object's `headers["imported"]` by which `in_state` sees that
# the imported copy is still stored. Every imported copy has "etag" there, and a wrong copy also has
# `WRONG_BYTES`. A version that a client has uploaded over the copy has neither.
_IMPORT_NOTE_BY_STATE = {TakenState.WRONG: WRONG_BYTES, TakenState.UNVERIFIED: "etag"}


def of_keys(bucket: str, keys: Sequence[str]) -> Records:
    """Return the records of all versions of these keys, by key and version id."""
    records: Records = {}
    for start in range(0, len(keys), selectors.KEYS_PER_BATCH):
        batch = keys[start : start + selectors.KEYS_PER_BATCH]
        for record in TakenVersion.objects.filter(bucket=bucket, key__in=batch):
            records[record.key, record.version_id] = record
    return records


def record_of(records: Records, version: ListedVersion) -> TakenVersion | None:
    """Look up the record of a listed version in `records`; None if no record applies to it.

    In a bucket without versioning, every write of a key has the version id `null`. If the listed
    `null` version is newer than the record, the key was overwritten at MinIO, and the record is
    about the earlier object.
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
        # `is_removed` says whether MinIO's files of the version have been deleted. It is
        # False in a record from `new_record`.
        store = partial(
            TakenVersion.objects.bulk_create,
            records[start : start + ROWS_PER_COMMIT],
            update_conflicts=True,
            unique_fields=["bucket", "key", "version_id"],
            update_fields=["modified_ms", "etag", "size_bytes", "state", "is_removed"],
        )
        # `commit.run` calls the function in a write transaction.
        commit.run(store)


def forget_unlisted(bucket: str) -> None:
    """Delete the `MISSING` records of versions that the catalog no longer lists.

    While one of MinIO's drives is absent, a version that was deleted at MinIO can seem to be
    missing. Once the drive is back, the catalog can show that there is nothing to copy.
    """
    missing = TakenVersion.objects.filter(bucket=bucket, state=TakenState.MISSING)
    for pk, key, version_id in list(missing.values_list("pk", "key", "version_id")):
        # Read the versions of 1 key, starting at `key`. If the catalog lacks `key`, this gives the
        # versions of the next key, which is why the keys are compared too.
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
    if state not in _IMPORT_NOTE_BY_STATE:
        # The state is missing or unexplained.
        return rows.filter(bucket__in=Bucket.objects.filter(state=BucketState.LIVE).values("name"))
    still_imported = ObjectVersion.objects.filter(
        bucket__name=OuterRef("bucket"),
        key=OuterRef("key"),
        version_id=OuterRef("version_id"),
        headers__imported__has_key=_IMPORT_NOTE_BY_STATE[state],
    )
    return rows.filter(Exists(still_imported))


def named(state: TakenState, names_max: int = minio_catalog.NAMED_MAX) -> minio_catalog.Named:
    """Return the number of versions in a state, and up to `names_max` of them as `bucket/key`."""
    rows = in_state(state)
    examples = rows.values_list("bucket", "key")[:names_max]
    names = sorted(f"{bucket}/{key}" for bucket, key in examples)
    # If no example was found, there are no rows, and the query that counts them can be skipped.
    count = rows.count() if names else 0
    return minio_catalog.Named(count, names)
