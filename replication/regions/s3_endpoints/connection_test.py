"""The connection test of an S3 region: tries each feature that replication uses.

It writes small objects, compares what comes back, and removes them.
"""

import contextlib
import os
from collections.abc import Callable, Sequence
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any

from botocore.exceptions import ClientError

from cluster.errors import PeerError
from replication.log.errors import EventRefused
from replication.regions.core.region_checks import Check, Verdict, clock_check
from replication.regions.s3_endpoints import endpoint_connection, write_probes
from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
from replication.regions.s3_endpoints.endpoint_connection import Connection
from replication.regions.s3_endpoints.errors import ignoring, translate_errors
from replication.regions.s3_endpoints.feature_detection import (
    ASK_FOR_ENCRYPTION,
    CANARY,
    CANARY_KEY,
    CheckFailed,
    FeatureTests,
    KnownCapabilities,
)
from replication.regions.s3_endpoints.reader import md5_of
from rs3gw.common import clock, units
from rs3gw.common.s3_client.error_responses import code_of, is_absent
from rs3gw.common.s3_client.object_versions import has_default_retention
from rs3gw.storage.core.capabilities import METADATA_BYTES, PARTS_MAX

__all__ = ["CANARY_KEY", "check_region"]
CANARY_BYTES = 2 * 2**20
TEST_SECONDS = 60.0
NOT_TRIED = "not tried: the checks before it took too long"


class BucketChecks(FeatureTests):
    """The checks of one bucket at one endpoint. They store the capabilities that they detect.

    No check starts after `deadline`, in monotonic seconds. Only the first bucket is tested with
    more than 10 MiB: the result is the same for all.
    """

    def __init__(
        self, connection: Connection, bucket: str, deadline: float, *, is_first: bool
    ) -> None:
        super().__init__(connection.client, bucket)
        self.checks: list[Check] = []
        self._has_made_bucket = False
        self._connection = connection
        self._deadline = deadline
        self._is_first = is_first

    def run(self) -> list[Check]:
        if not self._try("bucket", "Bucket", self._find_bucket, NO_BUCKET):
            return self.checks
        try:
            if self._keeps_test_objects():
                self._check_with_aborted_uploads()
            else:
                self._check_with_objects()
            self._try("versioning", "Object versions", self._versioning, NO_VERSIONS)
            self._try("object_lock", "Object lock", self._object_lock, LOCKED)
            self._try("delete", "Delete objects", self._delete, NO_DELETES)
        finally:
            self.clean_up()
            if self._has_made_bucket:
                with contextlib.suppress(Exception):
                    self._client.delete_bucket(Bucket=self._bucket)
        if self.found:
            # The endpoint may have been changed, and the next refusal shows the limits again.
            unlimited = {"parts_max": PARTS_MAX, "part_bytes_min": 0, "part_bytes_max": None}
            self._connection.features.learn(**self.found, **unlimited)
        return self.checks

    def _keeps_test_objects(self) -> bool:
        """Ask for the bucket's default retention, or else try with a few bytes."""
        # The checks that follow report these errors.
        with (
            contextlib.suppress(PeerError, EventRefused),
            translate_errors(self._connection.address),
        ):
            is_locked = has_default_retention(self._client, self._bucket)
            is_kept = is_locked is None and not write_probes.write_and_delete(
                self._client, self._bucket, CANARY
            )
            self._connection.features.note_test_object(self._bucket, is_kept=is_kept)
            return is_locked or is_kept
        return False

    def _check_with_objects(self) -> None:
        if self._try("write", "Write an object", self._write, NEEDED):
            self._try("read", "Read it back", self._read, NEEDED)
            self._try("metadata", "Object metadata", self._metadata, NEEDED)
            self._try("tags", "Object tags", self.tags, NO_TAGS, "kept")
            self._try("checksums", "Checksums", self._checksums, NEEDED)
        has_parts = self._try("multipart", "Multipart uploads", self._multipart, NO_PARTS)
        if has_parts and self._is_first:
            title, found = "Parts of different sizes", "accepted unchanged"
            self._try("uneven_parts", title, self.uneven_parts, EVEN_PARTS, found)
        encrypt = partial(self._encryption, has_parts=has_parts)
        self._try("encryption", "Server-side encryption", encrypt, NO_ENCRYPTION, "AES256")

    def _check_with_aborted_uploads(self) -> None:
        def write() -> str:
            self.detect_without_objects()
            return "accepted; the upload was aborted, because a test object could not be removed"

        def read() -> None:
            with ignoring(is_absent):
                self._client.head_object(**self.named())

        def tags() -> None:
            if not self.found.get("tags", True):
                raise CheckFailed("the endpoint refuses objects with tags")

        encrypt = partial(self.encryption, ASK_FOR_ENCRYPTION, has_parts=False, may_store=False)
        if self._try("write", "Write an object", write, NEEDED):
            self._try("read", "Read objects", read, NEEDED, "allowed")
            self._try("tags", "Object tags", tags, NO_TAGS, "accepted")
            self._try("encryption", "Server-side encryption", encrypt, NO_ENCRYPTION, "AES256")

    def _find_bucket(self) -> str:
        if endpoint_connection.bucket_exists(self._connection, self._bucket):
            return f"{self._bucket} is there"
        if not self._connection.creates_buckets:
            raise CheckFailed(f"{self._bucket} is missing and may not be created")
        location = endpoint_connection.create_in_accepted_location(self._connection, self._bucket)
        self._has_made_bucket = True
        return f"{self._bucket} can be created" + (f" in {location}" if location else "")

    def _try(
        self,
        name: str,
        title: str,
        action: Callable[[], str | None],
        otherwise: FailureAdvice,
        outcome: str = "",
    ) -> bool:
        verdict, meaning, advice = otherwise
        found = NOT_TRIED
        if clock.monotonic() < self._deadline:
            try:
                with translate_errors(self._connection.address):
                    found, verdict, meaning, advice = action() or outcome, Verdict.OK, "", ""
            except (PeerError, EventRefused) as error:
                found = error.message
            except CheckFailed as error:
                found = str(error)
        check = Check(
            name=name, title=title, verdict=verdict, found=found, meaning=meaning, advice=advice
        )
        self.checks.append(check)
        return verdict is Verdict.OK

    def _write(self) -> str:
        self._body = os.urandom(CANARY_BYTES)
        started = clock.monotonic()
        self._client.put_object(**self.named(), Body=self._body)
        return _format_rate(CANARY_BYTES, clock.monotonic() - started)

    def _read(self) -> str:
        started = clock.monotonic()
        answer = self._client.get_object(**self.named())
        data = answer["Body"].read(CANARY_BYTES + 1)
        took_seconds = clock.monotonic() - started
        if data != self._body:
            raise CheckFailed("the data read back differs from the data written")
        is_plain = answer["ETag"].strip('"') == md5_of(data)
        if not is_plain:
            self._connection.features.note_opaque_tags(self._bucket)
        elif self._bucket in self._connection.features.known.opaque_tag_buckets:
            self._connection.features.recheck_entity_tags(self._bucket)
        return _format_rate(CANARY_BYTES, took_seconds) + (
            "" if is_plain else ", ETags are not MD5"
        )

    def _metadata(self) -> str:
        self.metadata()
        found = self.found
        case = "" if found["keeps_metadata_case"] else ", names come back with capital letters"
        is_short = found["metadata_bytes"] <= METADATA_BYTES
        size = f"{METADATA_BYTES:,} bytes at most" if is_short else "more than 2 KB"
        return f"kept, {size}{case}"

    def _checksums(self) -> str:
        try:
            self.checksums()
        except CheckFailed:
            return "SHA-256 is refused, so MD5 is compared"
        return "SHA-256 is compared there"

    def _multipart(self) -> str:
        _, whole = self._upload([CANARY], "parts")
        is_kept = whole.endswith("-1")
        return "parts keep their boundaries" if is_kept else "multipart ETags differ from S3's"

    def _encryption(self, *, has_parts: bool) -> None:
        self.encryption(ASK_FOR_ENCRYPTION, has_parts=False)
        if has_parts:
            self.encryption(ASK_FOR_ENCRYPTION, has_parts=True)

    def _versioning(self) -> str:
        if self._has_made_bucket:
            # Replication does the same for a bucket that has versions here.
            with contextlib.suppress(ClientError):
                self._client.put_bucket_versioning(
                    Bucket=self._bucket, VersioningConfiguration={"Status": "Enabled"}
                )
        status = self.versioning()
        if status != "Enabled":
            raise CheckFailed(f"{status.lower() or 'off'} in {self._bucket}")
        return f"kept in {self._bucket}"

    def _object_lock(self) -> str:
        try:
            answer = self._client.get_object_lock_configuration(Bucket=self._bucket)
        except ClientError as error:
            if code_of(error) in {"AccessDenied", "403"}:
                raise
            return "off"
        rule = answer.get("ObjectLockConfiguration", {}).get("Rule")
        if rule:
            raise CheckFailed(
                f"every new object in {self._bucket} is locked for a retention period"
            )
        return "on, without default retention"

    def _delete(self) -> str:
        named = self.named()
        self._client.delete_object(**named)
        with ignoring(is_absent):
            self._client.head_object(**named)
            raise CheckFailed("the object is still there")
        return "gone"


# The verdict, its meaning and the advice when a check fails.
FailureAdvice = tuple[Verdict, str, str]
NEEDED: FailureAdvice = (
    Verdict.FAILED,
    "Nothing can be replicated there.",
    "Give the access key permission to read and write objects in this bucket.",
)
NO_BUCKET: FailureAdvice = (
    Verdict.FAILED,
    "Changes for this bucket are set aside until the bucket exists.",
    "Create the bucket there, or allow rs3gw to create buckets in that region.",
)
NO_TAGS: FailureAdvice = (
    Verdict.WARNING,
    "Objects arrive without their tags.",
    "Do not let lifecycle rules or policies there depend on tags.",
)
NO_PARTS: FailureAdvice = (
    Verdict.FAILED,
    "Objects that were uploaded in parts, and all above 64 MiB, cannot be replicated there.",
    "Allow multipart uploads: create, upload, list and complete.",
)
EVEN_PARTS: FailureAdvice = (
    Verdict.WARNING,
    "Objects with parts of different sizes are copied in equal parts, and get a different ETag.",
    "Compare such copies by their bytes, not by their ETag.",
)
NO_ENCRYPTION: FailureAdvice = (
    Verdict.WARNING,
    "Objects that are encrypted here are set aside, so that they are not stored unencrypted.",
    "Enable server-side encryption (SSE-S3) there, if objects are encrypted here.",
)
NO_VERSIONS: FailureAdvice = (
    Verdict.WARNING,
    "The endpoint keeps only the newest version of each object.",
    "Turn on versioning there if older versions must survive an overwrite.",
)
LOCKED: FailureAdvice = (
    Verdict.WARNING,
    "Deletes of versions are refused there while the lock lasts, and are set aside.",
    "Switch deletes of versions off in the rule, or remove the default retention there.",
)
NO_DELETES: FailureAdvice = (
    Verdict.FAILED,
    "Objects deleted here stay at the destination, and the link stops at the first delete.",
    "Give the access key permission to delete, or switch deletes off in the rule.",
)


def _format_rate(size_bytes: int, seconds: float) -> str:
    return units.format_rate(size_bytes / max(seconds, 1e-6))


def check_endpoint(access: EndpointConfig, bucket: str) -> tuple[Any, list[Check]]:
    """Return a client for an endpoint, or None if it is unusable, and the results of its checks."""
    title = f"Endpoint {access.endpoint}"
    try:
        client = open_client(access)
        started = clock.monotonic()
        with translate_errors(access.endpoint):
            answer = _probe_credentials(client, bucket)
    except (PeerError, EventRefused) as error:
        refusal = Check(
            name="endpoint",
            title=title,
            verdict=Verdict.FAILED,
            found=error.message,
            meaning="Nothing is sent through this endpoint.",
            advice="Check its address, the credentials, the signing region and the network.",
        )
        return None, [refusal]
    found = f"answers in {(clock.monotonic() - started) * 1000:.0f} ms and accepts the credentials"
    date = answer.get("HTTPHeaders", {}).get("date")
    ahead_seconds = None
    with contextlib.suppress(ValueError, TypeError):
        ahead_seconds = parsedate_to_datetime(date).timestamp() - clock.now()
    return client, [
        Check(name="endpoint", title=title, verdict=Verdict.OK, found=found),
        clock_check(ahead_seconds, access.endpoint),
    ]


def _probe_credentials(client: Any, bucket: str) -> Any:
    """Return the metadata of a response that proves the credentials valid."""
    try:
        return client.head_bucket(Bucket=bucket)["ResponseMetadata"]
    except ClientError as error:
        if not is_absent(error):
            # The answer to this request has an error message, unlike that of a HEAD request.
            client.list_buckets()
            raise
        return error.response["ResponseMetadata"]


def check_region(
    accesses: Sequence[EndpointConfig], names: Sequence[str], *, creates_buckets: bool
) -> list[Check]:
    """Check each endpoint of a region, and each named bucket with test objects."""
    checks: list[Check] = []
    usable: Connection | None = None
    for access in accesses:
        client, endpoint_checks = check_endpoint(access, names[0])
        checks += endpoint_checks
        if usable is None and client is not None:
            usable = Connection(
                region="",
                access=access,
                client=client,
                features=KnownCapabilities(client, access.endpoint),
                creates_buckets=creates_buckets,
            )
    deadline = clock.monotonic() + TEST_SECONDS
    if usable is not None:
        for bucket in names:
            checks += BucketChecks(usable, bucket, deadline, is_first=bucket == names[0]).run()
    return checks
