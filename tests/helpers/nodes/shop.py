"""A shop's bucket and its application, for tests that upgrade a region under them."""

import json
import os
import subprocess
import sys
import threading
from contextlib import contextmanager
from itertools import takewhile

import boto3
import requests
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.objects import body_of, list_all, read, wait_for_bodies

BUCKET = "shop"
PART_BYTES = 5 * 2**20
PAUSE_SECONDS = 0.2
TAGS = [{"Key": "shelf", "Value": "7"}]


class Application:
    """Writes, reads, lists and deletes without pause, and remembers what was confirmed."""

    def __init__(self, s3, name, bucket=BUCKET, pause_seconds=PAUSE_SECONDS):
        self.bodies, self.deleted, self.failures, self.requests = {}, set(), [], 0
        self._s3, self._name, self._bucket, self._pause_seconds = s3, name, bucket, pause_seconds
        self._stopping = threading.Event()
        s3.meta.events.register_first("needs-retry.s3", self._note_error)
        self._thread = threading.Thread(target=self._work, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        self._thread.join(120)

    def work_more(self, requests=10):
        """Wait until so many more requests were answered."""
        wanted = self.requests + requests
        wait_until(lambda: self.requests >= wanted, 60, f"{requests} more requests")

    def _note_error(self, response, **_):
        """Count an error even if boto3 hides it by trying again."""
        if response and response[0].status_code >= 500:
            self.failures.append(f"answered {response[0].status_code}: {response[1].get('Error')}")

    def _work(self):
        number = 0
        while not self._stopping.wait(self._pause_seconds):
            number += 1
            key = f"{self._name}/{number:05}"
            # Small ones are in the database, others in files.
            body = body_of(key, 40_000 if number % 4 == 0 else 2_000)
            if self._ask("put_object", Key=key, Body=body) is not None:
                self.bodies[key] = body
                if self._ask("get_object", Key=key) not in (None, body):
                    self.failures.append(f"{key} is read back with other bytes")
            known = next(iter(self.bodies), key)
            found = self._ask("get_object", Key=known)
            if found is not None and found != self.bodies.get(known):
                self.failures.append(f"{known} has other bytes")
            if number % 4 == 0:
                self._ask("list_objects_v2", Prefix=f"{self._name}/", MaxKeys=20)
                self.bodies.pop(known, None)
                if self._ask("delete_object", Key=known) is not None:
                    self.deleted.add(known)

    def _ask(self, operation, **words):
        try:
            answer = getattr(self._s3, operation)(Bucket=self._bucket, **words)
            return answer["Body"].read() if "Body" in answer else answer
        except (ClientError, BotoCoreError) as error:
            self.failures.append(f"{operation} {words.get('Key')}: {error!r}")
            return None
        finally:
            self.requests += 1


def client(url, access_key, secret_key):
    """Return a client as applications make it: boto3 tries again by itself."""
    return boto3.client(
        "s3",
        endpoint_url=url,
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        region_name="us-east-1",
        config=Config(s3={"addressing_style": "path"}),
    )


def history(s3):
    """Return the versions and delete markers that were there before the upgrade."""
    found = s3.list_object_versions(Bucket=BUCKET, Prefix="before/")
    rows = found["Versions"] + found["DeleteMarkers"]
    return sorted((r["Key"], r["VersionId"], r["IsLatest"], r.get("ETag")) for r in rows)


class Upload:
    """An upload in two parts, which goes on after the upgrade."""

    def __init__(self, s3):
        self._s3, self._words = s3, {"Bucket": BUCKET, "Key": "upload"}
        self._words["UploadId"] = s3.create_multipart_upload(**self._words)["UploadId"]
        self._parts = []
        self.body = b""

    def send(self):
        """Send one more part."""
        number = len(self._parts) + 1
        part = body_of(number, PART_BYTES)
        tag = self._s3.upload_part(**self._words, PartNumber=number, Body=part)["ETag"]
        self._parts.append({"PartNumber": number, "ETag": tag})
        self.body += part

    def complete(self):
        """Make an object of the parts."""
        self._s3.complete_multipart_upload(**self._words, MultipartUpload={"Parts": self._parts})


def fill(region, node, s3):
    """Make a bucket with a policy, a rule, versions and tags; return the keys of a reader."""
    region.api(node, "POST", "/api/s3-users/", {"user_id": "reader"})
    made = region.api(node, "POST", "/api/access-keys/", {"owner": "reader"})
    statement = {
        "Effect": "Allow",
        "Principal": {"CanonicalUser": "reader"},
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{BUCKET}/before/*",
    }
    policy = {"Version": "2012-10-17", "Statement": [statement]}
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(policy))
    rule = {"name": "to-the-west", "bucket": BUCKET, "region": "eu-west-1"}
    region.api(node, "POST", "/api/rules/", rule)
    for text in (b"old", b"new"):
        s3.put_object(Bucket=BUCKET, Key="before/a", Body=text, Tagging="shelf=7")
    s3.put_object(Bucket=BUCKET, Key="before/b", Body=b"deleted")
    s3.delete_object(Bucket=BUCKET, Key="before/b")
    return made["access_key_id"], made["secret_key"]


class StoredData:
    """What a former release has stored: `fill`, an open upload, the configuration and a backup."""

    def __init__(self, region, node, folder):
        self._region, self._node, self._folder = region, node, folder
        s3 = region.s3(node)
        self._keys_of_reader = fill(region, node, s3)
        self.bodies = {"before/a": b"new", "large": body_of("large", 200_000)}
        s3.put_object(Bucket=BUCKET, Key="large", Body=self.bodies["large"])
        self._versions, self._upload = history(s3), Upload(s3)
        self._upload.send()
        self._configuration = region.api(node, "GET", "/api/config/")
        (folder / "key").write_text("only for this test, and long enough")
        self._backup = [str(folder / "backup"), "--key-file", str(folder / "key")]
        region.manage(node["node_id"], "backup", "create", *self._backup, "--with-bodies")

    def check(self, deleted=frozenset()):
        """Check by S3 that every node has it all, and that the backup opens."""
        region = self._region
        self._upload.send()
        self._upload.complete()
        for node in region.nodes:
            s3 = region.s3(node)
            bodies = {**self.bodies, "upload": self._upload.body}
            wait_for_bodies(s3, BUCKET, bodies, 90, node["node_id"])
            wait_until(lambda s3=s3: not deleted & set(list_all(s3, BUCKET)), 60, "deletes arrive")
            assert s3.get_object_tagging(Bucket=BUCKET, Key="before/a")["TagSet"] == TAGS
            wait_until(
                lambda node=node: not region.api(node, "GET", "/api/failures/")["failures"],
                60,
                "nothing has failed",
            )
        for node in region.in_region(self._node["region"]):
            assert history(region.s3(node)) == self._versions
            reader = client(node["s3_url"], *self._keys_of_reader)
            assert read(reader, BUCKET, "before/a") == b"new"
            body = {"configuration": self._configuration}
            assert region.api(node, "POST", "/api/config/plan/", body)["changes"] == []
        self._check_backup()

    def _check_backup(self):
        """It serves an object that was deleted since, changes no node, and leaves no files."""
        region, files = self._region, set(self._folder.iterdir())
        live = region.s3(self._node)
        live.delete_object(Bucket=BUCKET, Key="large")
        with opened_backup(self._node, *self._backup, "--dir", self._folder) as shown:
            assert history(region.s3(shown)) == self._versions
            own_key = region.client_with(shown, shown["access_key"], shown["secret_key"])
            for s3 in (own_key, region.s3(shown)):
                assert read(s3, BUCKET, "large") == self.bodies["large"]
            login = shown["admin_user"], shown["admin_password"]
            answer = requests.post(f"{shown['s3_url']}/api/confirmation", auth=login, timeout=30)
            assert "RS3GW_STAY_UNCONFIRMED" in answer.text
        assert set(self._folder.iterdir()) == files
        assert read(live, BUCKET, "large") is None


@contextmanager
def opened_backup(node, *words):
    """Run `rs3gw backup open` of this release, and yield what it prints."""
    command = [sys.executable, MANAGE, "backup", "open", *words, "--json"]
    with subprocess.Popen(command, env=os.environ | node["env"], stdout=subprocess.PIPE) as one:
        try:
            lines = iter(one.stdout.readline, b"")
            yield json.loads(b"".join(takewhile(b"}\n".__ne__, lines)) + b"}")
        finally:
            one.terminate()
    assert one.returncode == 0
