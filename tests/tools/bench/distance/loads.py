"""Writes objects at one site, and watches them arrive at another."""

import hashlib
import os
import re
import secrets
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass

from tests.helpers.line.sites import mirrored
from tests.tools.bench.load import fetch

KIB, MIB = 2**10, 2**20
BUCKET = "long-line"
WRITERS = 8
PART_BYTES = 8 * MIB
POLL_SECONDS = 0.1
TAIL_BYTES = 1000
# A single object counts only when it is whole, so it gets this many times as long.
SINGLE_OBJECT_PATIENCE = 3


@dataclass(frozen=True, slots=True)
class Arrival:
    """How many objects arrived in what time."""

    objects: int
    size_bytes: int
    seconds: float
    is_whole: bool

    @property
    def per_second(self):
        return self.objects / self.seconds

    @property
    def mb_per_second(self):
        return self.size_bytes / self.seconds / 1e6


class Load:
    """Objects of one size with random bytes, under a prefix of their own."""

    def __init__(self, count, size_bytes, *, in_parts=False):
        self.count, self.size_bytes, self._in_parts = count, size_bytes, in_parts
        self._prefix = secrets.token_hex(4)
        self._keys = [f"{self._prefix}/{number:06}" for number in range(count)]
        self._seen, self._gapless, self._tail = set(), 0, b""

    def write(self, site):
        """Write all objects; return the time of the first request."""
        if self._in_parts:
            return self._write_parts(site)
        links = [self._link(site, "put_object", Key=key) for key in self._keys]
        return self._put(links, [os.urandom(self.size_bytes) for _ in links])

    def _write_parts(self, site):
        [key] = self._keys
        begun = site.s3.create_multipart_upload(Bucket=BUCKET, Key=key)
        upload = {"Key": key, "UploadId": begun["UploadId"]}
        bodies = [os.urandom(PART_BYTES) for _ in range(self.size_bytes // PART_BYTES)]
        parts = [
            {"PartNumber": number, "ETag": hashlib.md5(body, usedforsecurity=False).hexdigest()}
            for number, body in enumerate(bodies, start=1)
        ]
        links = [
            self._link(site, "upload_part", **upload, PartNumber=p["PartNumber"]) for p in parts
        ]
        started = self._put(links, bodies)
        site.s3.complete_multipart_upload(Bucket=BUCKET, **upload, MultipartUpload={"Parts": parts})
        return started

    def _put(self, links, bodies):
        self._tail = bodies[-1][-TAIL_BYTES:]
        started = time.monotonic()
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda link, body: fetch("PUT", link, body), links, bodies))
        return started

    def _link(self, site, operation, **arguments):
        return site.s3.generate_presigned_url(operation, {"Bucket": BUCKET, **arguments})

    def count_at(self, site):
        """Return how many objects a site lists. MinIO would pass a GET on to the other site."""
        if not self._seen and not site.has_bucket(BUCKET):
            return 0
        after = self._keys[self._gapless - 1] if self._gapless else ""
        while True:
            start = {"StartAfter": after} if after else {}
            link = self._link(site, "list_objects_v2", Prefix=f"{self._prefix}/", **start)
            page = fetch("GET", link).decode().replace("%2F", "/")
            keys = re.findall(r"<Key>(.*?)</Key>", page)
            self._seen.update(keys)
            if "<IsTruncated>true" not in page:
                break
            after = keys[-1]
        while self._gapless < self.count and self._keys[self._gapless] in self._seen:
            self._gapless += 1
        return len(self._seen)

    def watch(self, site, started, seconds_max, *, poll_seconds=POLL_SECONDS):
        """Wait until a site has all objects, or the time is over; return what has arrived."""
        seconds_max *= SINGLE_OBJECT_PATIENCE if self.count == 1 else 1
        while True:
            asked = time.monotonic()
            count, now = self.count_at(site), time.monotonic()
            if count == self.count or now - started > seconds_max:
                break
            # Long listings must not take the processor from what is measured.
            time.sleep(min(max(poll_seconds, 4 * (now - asked)), 3 * poll_seconds))
        if count == self.count:
            named = {"Bucket": BUCKET, "Key": self._keys[-1], "Range": f"bytes=-{TAIL_BYTES}"}
            assert site.s3.get_object(**named)["Body"].read() == self._tail, "a copy differs"
        return Arrival(count, count * self.size_bytes, now - started, count == self.count)


class Mirror(ExitStack):
    """Two mirrored sites that start when they are needed. Closing them drops their backlog."""

    def __init__(self, make_sites):
        super().__init__()
        self._make_sites = make_sites
        self._sites = []

    def sites(self):
        if not self._sites:
            self._sites += self.enter_context(mirrored(self._make_sites(), BUCKET))
            self.callback(self._sites.clear)
        return tuple(self._sites)


def log(title, arrival, more=""):
    """Show one measurement while the others still run."""
    sys.stderr.write(
        f"{title}: {arrival.objects} in {arrival.seconds:.1f} s"
        f"{'' if arrival.is_whole else ', stopped'}, {arrival.per_second:.1f} /s, "
        f"{arrival.mb_per_second:.1f} MB/s {more}\n"
    )
