"""Detects the features of an S3 endpoint with temporary test objects.

Detection runs again when the endpoint refuses a request that it accepted before.
"""

import base64
import contextlib
import hashlib
import secrets
import threading
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from botocore.exceptions import ClientError

from cluster.rpc.peer_threads import release_database
from replication.regions.s3_endpoints.core import S3_PART_BYTES_MIN
from replication.regions.s3_endpoints.errors import ignoring, is_refusal, is_unsupported
from replication.regions.s3_endpoints.reader import md5_of
from replication.regions.s3_endpoints.write_probes import write_and_abort
from rs3gw.common import clock, process_state
from rs3gw.common.s3_client.error_responses import status_of
from rs3gw.common.s3_client.multipart_upload import MultipartUpload
from rs3gw.common.s3_client.object_versions import has_default_retention
from rs3gw.storage import endpoint_features
from rs3gw.storage.core.capabilities import METADATA_BYTES, Capabilities
from rs3gw.storage.core.checksums import multipart_etag
from rs3gw.storage.core.upload_check import Content, describe_mismatch

CANARY_KEY = "rs3gw-connection-test"
CANARY = b"canary"
METADATA_NAME = "rs3gw-canary"
# More than Amazon S3 allows, and enough for any object here with its copy mark.
LONG_METADATA_BYTES = 3000
# With this encryption, Amazon S3 makes entity tags that are the MD5 of what was sent.
PLAIN_ENCRYPTION = "AES256"
ASK_FOR_ENCRYPTION = {"ServerSideEncryption": PLAIN_ENCRYPTION}
# Detection is not repeated within this time, even if requests keep failing.
PAUSE_SECONDS = 60.0
_detection_locks: defaultdict[str, threading.Lock] = defaultdict(threading.Lock)
_detected_at: dict[tuple[str, str, bool], float] = process_state.resettable({})

# The tests of encryption that an endpoint has passed. Each copy's own response is checked too.
_proven_encryptions: set[tuple[object, ...]] = process_state.resettable(set())


def confirms_encryption(asked: Mapping[str, str], answer: Mapping[str, Any]) -> bool:
    """Return whether a response says that an object is encrypted as the arguments `asked` for."""
    wanted, reported = asked["ServerSideEncryption"], str(answer.get("ServerSideEncryption") or "")
    return bool(reported) if wanted == PLAIN_ENCRYPTION else reported.startswith(wanted)


class CheckFailed(Exception):
    """The endpoint lacks a feature, or returned a wrong result."""


class FeatureTests:
    """Tests the features of an endpoint in one of its buckets.

    Each method stores its result in `found` under a field name of `Capabilities`, and raises
    `CheckFailed` if the feature is missing.
    """

    def __init__(self, client: Any, bucket: str) -> None:
        self.found: dict[str, Any] = {}
        self.key = f"{CANARY_KEY}/{secrets.token_hex(8)}"
        self._client = client
        self._bucket = bucket
        self._written: set[str] = set()

    def detect(self, *, has_parts: bool) -> dict[str, Any]:
        """Test all features that affect uploads; `has_parts` uploads more than 10 MiB.

        Raises:
            ClientError: Not even a plain object can be written.
        """
        tests = [self.tags, self.checksums, self.metadata, self.versioning]
        if has_parts:
            tests.append(self.uneven_parts)
        try:
            self._client.put_object(**self.named("plain"), Body=CANARY)
            for test in tests:
                with contextlib.suppress(CheckFailed):
                    test()
        finally:
            self.clean_up()
        return self.found

    def detect_without_objects(self) -> dict[str, Any]:
        """Test what aborted uploads can show, for a bucket that would keep test objects."""
        write = partial(write_and_abort, self._client, self._bucket, CANARY)
        write()
        if not self._accepts(write, Tagging="canary=yes"):
            self.found["tags"] = False
        self.found["sha256"] = self._accepts(write, ChecksumAlgorithm="SHA256")
        return self.found

    def named(self, name: str = "") -> dict[str, str]:
        """Return the arguments that name a test object, which `clean_up` removes."""
        key = f"{self.key}-{name}" if name else self.key
        self._written.add(key)
        return {"Bucket": self._bucket, "Key": key}

    def _accepts(self, request: Callable[..., Any], **arguments: Any) -> bool:
        with ignoring(is_refusal):
            request(**arguments)
            return True
        return False

    def tags(self) -> None:
        """Write an object with a tag, and read the tag."""
        named, kept = self.named("tags"), [{"Key": "canary", "Value": "yes"}]
        self.found["tags"] = False
        if not self._accepts(self._client.put_object, **named, Body=CANARY, Tagging="canary=yes"):
            raise CheckFailed("the endpoint refuses objects with tags")
        answer = {}
        with ignoring(is_unsupported):
            answer = self._client.get_object_tagging(**named)
        if answer.get("TagSet") != kept:
            raise CheckFailed("the endpoint does not keep tags that are written with an object")
        self.found["tags"] = True

    def checksums(self) -> None:
        """Send a SHA-256 with an object."""
        digest = base64.b64encode(hashlib.sha256(CANARY).digest()).decode()
        self.found["sha256"] = self._accepts(
            self._client.put_object, **self.named("sum"), Body=CANARY, ChecksumSHA256=digest
        )
        if not self.found["sha256"]:
            raise CheckFailed("the endpoint refuses x-amz-checksum-sha256")

    def metadata(self) -> None:
        """Write more metadata than Amazon S3 allows, and check what comes back."""
        named, text = self.named("metadata"), "x" * LONG_METADATA_BYTES
        has_room = self._accepts(
            self._client.put_object, **named, Body=CANARY, Metadata={METADATA_NAME: text}
        )
        if not has_room:
            text = "sings"
            self._client.put_object(**named, Body=CANARY, Metadata={METADATA_NAME: text})
        returned = self._client.head_object(**named)["Metadata"]
        if {name.lower(): value for name, value in returned.items()} != {METADATA_NAME: text}:
            raise CheckFailed("metadata is not kept, so copies could not be recognised")
        self.found["metadata_bytes"] = LONG_METADATA_BYTES if has_room else METADATA_BYTES
        self.found["keeps_metadata_case"] = METADATA_NAME in returned

    def versioning(self) -> str:
        """Return the bucket's versioning status."""
        with ignoring(is_unsupported):
            answer = self._client.get_bucket_versioning(Bucket=self._bucket)
            self.found["versioning"] = True
            return str(answer.get("Status", ""))
        self.found["versioning"] = False
        raise CheckFailed("the endpoint does not support versioning")

    def has_opaque_etags(self, encryption: str = "") -> bool:
        """Return whether the ETags in this bucket are not MD5 sums.

        Some endpoints have such ETags only for multipart uploads, or for objects with this
        encryption.

        Raises:
            CheckFailed: Other bytes come back than were written.
        """
        named, md5 = self.named("tag"), md5_of(CANARY)
        is_asked = encryption == PLAIN_ENCRYPTION
        encrypted = {"ServerSideEncryption": encryption} if is_asked else {}
        try:
            tag = self._client.put_object(**named, **encrypted, Body=CANARY).get("ETag", "")
            body = self._client.get_object(**named)["Body"].read(len(CANARY) + 1)
            if body != CANARY:
                raise CheckFailed("the data read back differs from the data written")
            part, whole = self._upload([CANARY], "part-tag", **encrypted)
        finally:
            self.clean_up()
        is_whole_plain = not describe_mismatch(
            Content(etag=multipart_etag([md5])), Content(etag=whole)
        )
        return [tag.strip('"'), part, is_whole_plain] != [md5, md5, True]

    def encryption(
        self, asked: Mapping[str, str], *, has_parts: bool, may_store: bool = True
    ) -> None:
        """Ask for encryption. Some endpoints ignore that, so only their response proves it."""
        name = "sealed-parts" if has_parts else "sealed"
        answer: Mapping[str, Any] = {}
        if not may_store:
            answer = write_and_abort(self._client, self._bucket, CANARY, **asked)
        elif has_parts:
            self._upload([CANARY], name, **asked)
        else:
            answer = self._client.put_object(**self.named(name), Body=CANARY, **asked)
        if may_store and not confirms_encryption(asked, answer):
            answer = self._client.head_object(**self.named(name))
        if not confirms_encryption(asked, answer):
            what = "objects in parts" if has_parts else "objects"
            raise CheckFailed(
                f"the endpoint takes {what}, but does not confirm that it encrypts them"
            )

    def uneven_parts(self) -> None:
        bodies = [bytes(size) for size in (S3_PART_BYTES_MIN, S3_PART_BYTES_MIN + 1, 1)]
        self.found["uneven_parts"] = self._accepts(self._upload, bodies=bodies, name="uneven")
        if not self.found["uneven_parts"]:
            raise CheckFailed("all parts but the last must have the same size")

    def _upload(self, bodies: Sequence[bytes], name: str, **options: str) -> tuple[str, str]:
        """Upload a test object in parts; return the entity tags of the first part and the whole."""
        upload = MultipartUpload.begin(self._client, self.named(name), **options)
        with upload.aborted_on_error():
            parts, _ = upload.put_parts(bodies)
            if len(list(upload.list_parts())) != len(parts):
                raise CheckFailed("the endpoint does not list uploaded parts")
            done = upload.complete(parts) or self._client.head_object(**upload.location)
        return parts[0].etag.strip('"'), str(done.get("ETag", "")).strip('"')

    def clean_up(self) -> None:
        """Remove the test objects with all their versions. Leftovers are small and do no harm."""
        with contextlib.suppress(Exception):
            for key in self._written:
                self._client.delete_object(Bucket=self._bucket, Key=key)
        with contextlib.suppress(Exception):
            page = self._client.list_object_versions(Bucket=self._bucket, Prefix=self.key)
            for version in [*page.get("Versions", []), *page.get("DeleteMarkers", [])]:
                named = {"Key": version["Key"], "VersionId": version["VersionId"]}
                self._client.delete_object(Bucket=self._bucket, **named)


class KnownCapabilities:
    """The known capabilities of an endpoint, stored under its URL."""

    def __init__(self, client: Any, endpoint: str) -> None:
        self._client = client
        self._endpoint = endpoint
        self.known: Capabilities = endpoint_features.read(endpoint)
        self._has_md5_tags: set[tuple[str, str]] = set()
        self._testing_etags = threading.Lock()
        self._ignores_encryption: dict[tuple[object, ...], bool] = {}
        self._testing_encryption = threading.Lock()

    def learn(self, **detected: Any) -> None:
        """Store capabilities that a response has revealed."""
        self.known = endpoint_features.update_capabilities(self._endpoint, **detected)

    def keeps_test_objects(self, bucket: str) -> bool:
        """Return whether an object that is written to a bucket could not be removed again."""
        return bucket in self.known.undeletable_buckets or bool(
            has_default_retention(self._client, bucket)
        )

    def note_test_object(self, bucket: str, *, is_kept: bool) -> None:
        """Store whether a bucket has refused to delete a test object."""
        if is_kept != (bucket in self.known.undeletable_buckets):
            self.learn(
                undeletable_buckets=tuple(sorted({*self.known.undeletable_buckets} ^ {bucket}))
            )

    def retry_with_detection[T](self, bucket: str, attempt: Callable[[], T]) -> T:
        """Run `attempt`; if it is refused and the capabilities have changed, run it again."""
        seen = self.known
        try:
            return attempt()
        except ClientError as error:
            if not is_refusal(error) or not self.redetect(bucket, seen):
                raise
        return attempt()

    def redetect(self, bucket: str, seen: Capabilities, *, has_parts: bool = False) -> bool:
        """Detect the capabilities again; return whether they differ from `seen`."""
        target = (self._endpoint, bucket, has_parts)
        with _detection_locks[self._endpoint]:
            self.known = endpoint_features.read(self._endpoint)
            last = _detected_at.get(target, float("-inf"))
            if self.known != seen or clock.monotonic() - last < PAUSE_SECONDS:
                return self.known != seen
            _detected_at[target] = clock.monotonic()
            tests = FeatureTests(self._client, bucket)
            try:
                # Only a completed upload shows whether parts may differ in size.
                if not has_parts and self.keeps_test_objects(bucket):
                    self.learn(**tests.detect_without_objects())
                else:
                    self.learn(**tests.detect(has_parts=has_parts))
            except ClientError:
                # Not even a plain object can be written, so this says nothing about features.
                return False
        return self.known != seen

    def ignores_encryption(self, bucket: str, asked: Mapping[str, str], *, has_parts: bool) -> bool:
        """Return whether a test object is stored without the encryption that is `asked` for.

        A failed test is repeated for each connection. If the test object is refused, the result
        is False, and the response to the real object decides.
        """
        test = (self._endpoint, bucket, has_parts, *asked.values())
        if test in _proven_encryptions:
            return False
        release_database()
        with self._testing_encryption:
            if test not in self._ignores_encryption:
                tests, is_ignored = FeatureTests(self._client, bucket), False
                try:
                    with ignoring(is_refusal), ignoring(lambda error: status_of(error) == 403):
                        may_store = not self.keeps_test_objects(bucket)
                        tests.encryption(asked, has_parts=has_parts, may_store=may_store)
                        _proven_encryptions.add(test)
                except CheckFailed:
                    is_ignored = True
                finally:
                    tests.clean_up()
                self._ignores_encryption[test] = is_ignored
            return self._ignores_encryption[test]

    def doubt_encryption(self) -> None:
        """Test encryption again before the next object, because one was stored without it."""
        _proven_encryptions.clear()
        with self._testing_encryption:
            self._ignores_encryption.clear()

    def has_opaque_etags(self, bucket: str, encryption: str = "") -> bool:
        """Return whether the ETags in a bucket are not MD5 sums; test that if it is unknown."""
        release_database()
        with self._testing_etags:
            return self._test_etags_once(bucket, encryption)

    def _test_etags_once(self, bucket: str, encryption: str) -> bool:
        if bucket in self.known.opaque_tag_buckets:
            return True
        if (bucket, encryption) in self._has_md5_tags:
            return False
        try:
            is_opaque = FeatureTests(self._client, bucket).has_opaque_etags(encryption)
        except CheckFailed, ClientError:
            return False
        if is_opaque:
            self.note_opaque_tags(bucket)
        else:
            self._has_md5_tags.add((bucket, encryption))
        return is_opaque

    def recheck_entity_tags(self, bucket: str) -> None:
        """Test again whether the ETags in a bucket are MD5 sums."""
        others = tuple(name for name in self.known.opaque_tag_buckets if name != bucket)
        self.learn(opaque_tag_buckets=others)
        self.has_opaque_etags(bucket)

    def note_opaque_tags(self, bucket: str) -> None:
        """Store that the ETags in a bucket are not MD5 sums."""
        if bucket not in self.known.opaque_tag_buckets:
            self.known = endpoint_features.record_opaque_etags(self._endpoint, bucket)
