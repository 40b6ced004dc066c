"""Disturbs a mirror in the middle of many transfers, and checks by S3 that all arrives whole."""

import hashlib
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until

KIB, MIB = 2**10, 2**20
BUCKET = "disturbed"
SIZES = [0, *[4 * KIB] * 60, *[100 * KIB] * 100, *[500 * KIB] * 30, *[3 * MIB] * 8, 40 * MIB]
PART_SIZES = (8 * MIB, 8 * MIB, 5 * MIB, 12_345)
TOTAL_BYTES = sum(SIZES) + sum(PART_SIZES)
# Fewer than objects, so some keys get several versions of different sizes.
KEYS = 150
ARRIVE_SECONDS = 180


class Backlog:
    """Objects of all sizes, some of them encrypted, which are written at `near` at once."""

    def __init__(self, near, far, rng):
        self._near, self._far, self._prefix = near, far, f"{rng.randbytes(4).hex()}/"
        self._hashes = {}
        for number, size_bytes in enumerate(rng.sample(SIZES, len(SIZES))):
            key, body = f"{self._prefix}{number % KEYS}", rng.randbytes(size_bytes)
            encryption = {} if number % 5 else {"ServerSideEncryption": "AES256"}
            written = near.s3.put_object(Bucket=BUCKET, Key=key, Body=body, **encryption)
            self._hashes[key, written["VersionId"]] = hashlib.sha256(body).digest()
        self._write_parts([rng.randbytes(size_bytes) for size_bytes in PART_SIZES])

    def _write_parts(self, bodies):
        s3, upload = self._near.s3, {"Bucket": BUCKET, "Key": f"{self._prefix}parts"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        parts = [
            {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
            for n, body in enumerate(bodies, start=1)
        ]
        done = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self._hashes[upload["Key"], done["VersionId"]] = hashlib.sha256(b"".join(bodies)).digest()

    def _listed(self, site):
        try:
            page = site.s3.list_object_versions(Bucket=BUCKET, Prefix=self._prefix)
        except ClientError:
            # Before a first copy, it knows neither the access key nor the bucket.
            return []
        return [(v["Key"], v["VersionId"], v["IsLatest"]) for v in page.get("Versions", [])]

    def check_arrived(self):
        """Read every version that the far site lists; return how many it lacks."""

        def check(version):
            key, version_id, _ = version
            body = self._far.s3.get_object(Bucket=BUCKET, Key=key, VersionId=version_id)["Body"]
            assert hashlib.sha256(body.read()).digest() == self._hashes[key, version_id], key

        with ThreadPoolExecutor(2) as pool:
            return len(self._hashes) - len(list(pool.map(check, self._listed(self._far))))

    def check_complete(self, line):
        """Wait for all versions in their order, and read them while the line is cut."""
        wanted = self._listed(self._near)
        wait_until(lambda: self._listed(self._far) == wanted, ARRIVE_SECONDS, "all versions arrive")
        line.cut()
        assert self.check_arrived() == 0
        line.mend()


def wait_for_share(line, share):
    """Wait until this share of a backlog's bytes has crossed the line, from now on."""
    wanted_bytes = line.counts().size_bytes + share * TOTAL_BYTES
    wait_until(lambda: line.counts().size_bytes >= wanted_bytes, ARRIVE_SECONDS, "bodies move")
