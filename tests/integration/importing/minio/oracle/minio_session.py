"""A running MinIO, with a log of what a seed has done to it."""

from collections import defaultdict
from dataclasses import dataclass

from tests.helpers.servers import wait_until
from tests.integration.importing.minio.oracle.drawn_values import checksum_header, draw_keys
from tests.integration.importing.minio.oracle.signed_requests import Request, send_to_minio

PLAIN, VERSIONED, CHANGING, LOCKED = BUCKETS = ("plain", "versioned", "changing.v2", "locked")


@dataclass(frozen=True)
class LogEntry:
    """One operation. `subject` is a bucket and a key, a bucket and "", or a word for the rest."""

    subject: tuple | str
    text: str


IDENTITIES, DRIVES = "identities", "drives"


class Session:
    """What the steps of a history share.

    Attributes:
        versions: For each bucket and key that was written, all version ids that MinIO has given.
        removed: Those of them that were deleted again, as bucket, key and id.
        service_accounts: The user of each service account.
        canned_policies: The buckets whose policy is one that `mc anonymous set` could write.
    """

    def __init__(self, minio, layout, rng):
        self.minio, self.layout, self.rng = minio, layout, rng
        self.keys, self.log = draw_keys(rng), []
        self.versions, self.removed = defaultdict(list), set()
        self.users, self.groups, self.policies, self.service_accounts = [], [], [], {}
        self.canned_policies, self.synced_bucket = set(), None

    def user_of(self, access_key):
        return self.service_accounts.get(access_key, access_key)

    def note(self, subject, text):
        self.log.append(LogEntry(subject, text))

    def ask(self, request):
        return send_to_minio(self.minio, request)

    def send(self, method, bucket, key="", query=None, headers=None, body=b""):
        """Send a request and log it. MinIO may refuse it, as it does for a locked version."""
        request = Request(method, bucket, key, query or {}, headers or {}, body)
        response = self.ask(request)
        version_id = response.headers.get("x-amz-version-id", "")
        result = f"{response.status} {response.error_code or version_id}".strip()
        self.note((bucket, key), f"{request} -> {result}")
        if key and response.is_ok:
            known = self.versions[bucket, key]
            if version_id and version_id not in known:
                known.append(version_id)
        return response

    def put_document(self, bucket, key, query, text, headers=None):
        body = text.encode()
        headers = checksum_header("", body) | (headers or {})
        return self.send("PUT", bucket, key, query, headers, body)

    def mc(self, subject, line, *, check=True):
        printed = self.minio.mc(line, check=check)
        self.note(subject, f"mc {line}{' -> refused' * ('<ERROR>' in printed)}")

    def start(self):
        """Start MinIO, and wait until it has loaded its users and the settings of all buckets."""

        def is_ready():
            checks = [Request("GET", bucket, query={"versioning": ""}) for bucket in BUCKETS]
            return all(self.ask(request).is_ok for request in checks)

        self.minio.launch()
        wait_until(is_ready, seconds=60, what="MinIO answers")
