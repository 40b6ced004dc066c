"""Regions that are in use are upgraded from a former release, node by node."""

import json
import threading
from contextlib import ExitStack
from dataclasses import dataclass

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.probe.balancer import Balancer
from tests.probe.cluster import MANAGE, DevCluster, wait_until
from tests.probe.objects import body_of, list_all, read, wait_for_bodies
from tests.probe.released_code import FORMAT_3, RELEASED, code_of

LATER = "c8af0df"
BEFORE_GRANTS = "319fd02df2d0768f80c777ace35058abfed47761"
US, EU = "us-east-1", "eu-west-1"
BUCKET = "shop"
PART_BYTES = 5 * 2**20
PAUSE_SECONDS = 0.2


class Application:
    """Writes, reads, lists and deletes without pause, and remembers what was confirmed."""

    def __init__(self, s3, name, bucket=BUCKET, pause_seconds=PAUSE_SECONDS):
        self.bodies, self.deleted, self.failures, self.requests = {}, set(), [], 0
        self._s3, self._name, self._bucket, self._pause_seconds = s3, name, bucket, pause_seconds
        self._stopping = threading.Event()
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

    def _work(self):
        number = 0
        while not self._stopping.wait(self._pause_seconds):
            number += 1
            key = f"{self._name}/{number:05}"
            # Small ones are in the database, others in files.
            body = body_of(key, 40_000 if number % 4 == 0 else 2_000)
            if self._ask("put_object", Key=key, Body=body) is not None:
                self.bodies[key] = body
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


def client(region, url, keys=()):
    """Return a client as applications make it: boto3 tries again by itself."""
    access_key, secret_key = keys or (region.report["access_key"], region.report["secret_key"])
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


@pytest.fixture(params=[RELEASED, FORMAT_3, pytest.param(LATER, marks=pytest.mark.slow)])
def region(request, clusters, tmp_path):
    """Two regions that run a former release; the receiving one is upgraded first."""
    clusters.end()
    manage = code_of(request.param, tmp_path / "code")
    with DevCluster(topology="eu-west-1:1,us-east-1:3", manage=manage) as found:
        yield found


def test_live_region_upgrades_without_failed_requests(region):
    east = region.in_region("us-east-1")
    s3 = region.s3(east[0])
    keys_of_reader = fill(region, east[0], s3)
    versions, upload = history(s3), Upload(s3)
    upload.send()
    configuration = region.api(east[0], "GET", "/api/config/")
    region.manage_file = MANAGE

    with Balancer(east) as balancer, ExitStack() as stack:
        clients = [client(region, balancer.url) for _ in range(2)]
        shops = [Application(s3, f"shop-{number}") for number, s3 in enumerate(clients)]
        for shop in shops:
            stack.enter_context(shop)
        said = region.manage(east[0]["node_id"], "check", "--upgrade")
        assert "can be upgraded now" in said
        region.command("restart")
        shops[0].work_more()

    assert [failure for shop in shops for failure in shop.failures] == []
    assert sum(served > 0 for served in balancer.served.values()) > 1, "all stayed at one node"
    upload.send()
    upload.complete()
    bodies = {"before/a": b"new", "upload": upload.body}
    bodies |= {key: body for shop in shops for key, body in shop.bodies.items()}
    deleted = {key for shop in shops for key in shop.deleted}
    for node in region.nodes:
        here = region.s3(node)
        wait_for_bodies(here, BUCKET, bodies, 60, node["node_id"])
        wait_until(lambda s3=here: not deleted & set(list_all(s3, BUCKET)), 30, "deletes arrive")
        tags = here.get_object_tagging(Bucket=BUCKET, Key="before/a")["TagSet"]
        assert tags == [{"Key": "shelf", "Value": "7"}]
        assert region.api(node, "GET", "/api/failures/")["failures"] == []
    for node in east:
        assert history(region.s3(node)) == versions
        reader = client(region, node["s3_url"], keys_of_reader)
        assert read(reader, BUCKET, "before/a") == b"new"
        body = {"configuration": configuration}
        assert region.api(node, "POST", "/api/config/plan/", body)["changes"] == []


@dataclass(frozen=True)
class Copy:
    """A rule for an account's bucket, made through S3 unless `is_by_admin`."""

    account: str
    source: str
    bucket: str
    destination: str
    is_by_admin: bool = False
    was_there_before: bool = False
    is_public: bool = False

    @property
    def target(self):
        return EU if self.source == US else US


COPIES = (
    Copy("alice", US, "photos", "photos", is_public=True),
    Copy("alice", US, "logs", "logs-copy"),
    Copy("alice", EU, "scans", "scans-copy", is_by_admin=True),
    Copy("bob", US, "chat", "chat"),
    Copy("bob", EU, "chat", "chat"),
    Copy("bob", US, "orders", "archive", is_by_admin=True, was_there_before=True),
    Copy("carol", EU, "mail", "mail", was_there_before=True, is_public=True),
)


class Accounts:
    """The accounts of `COPIES` in two regions, with their buckets and rules."""

    def __init__(self, regions):
        self._regions, self.s3 = regions, {}
        for name in (US, EU):
            node = regions.in_region(name)[0]
            for account in sorted({copy.account for copy in COPIES}):
                regions.api(node, "POST", "/api/s3-users/", {"user_id": account})
                made = regions.api(node, "POST", "/api/access-keys/", {"owner": account})
                keys = made["access_key_id"], made["secret_key"]
                self.s3[account, name] = regions.client_with(node, *keys)

    def set_up(self, copy):
        s3 = self.s3[copy.account, copy.source]
        if copy.was_there_before:
            self._create(self.s3[copy.account, copy.target], copy.destination)
        if any(
            (one.target, one.destination) == (copy.source, copy.bucket)
            for one in COPIES[: COPIES.index(copy)]
        ):
            wait_until(lambda: list_all(s3, copy.bucket), 60, f"the copy {copy.bucket} is made")
        self._create(s3, copy.bucket)
        if copy.is_public:
            statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
            statement["Resource"] = f"arn:aws:s3:::{copy.bucket}/*"
            policy = {"Version": "2012-10-17", "Statement": [statement]}
            s3.put_bucket_policy(Bucket=copy.bucket, Policy=json.dumps(policy))
        s3.put_object(Bucket=copy.bucket, Key=f"before/{copy.source}", Body=b"before")
        if copy.is_by_admin:
            rule = {"name": copy.bucket, "bucket": copy.bucket, "region": copy.target}
            rule["destination_bucket"] = copy.destination
            self._regions.api(self._regions.in_region(copy.source)[0], "POST", "/api/rules/", rule)
        else:
            self.put_replication(copy, "copy")

    @staticmethod
    def _create(s3, bucket):
        if bucket not in [one["Name"] for one in s3.list_buckets()["Buckets"]]:
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})

    def put_replication(self, copy, rule_id):
        rule = {"ID": rule_id, "Priority": 1, "Status": "Enabled", "Filter": {"Prefix": ""}}
        rule["DeleteMarkerReplication"] = {"Status": "Enabled"}
        rule["Destination"] = {"Bucket": f"arn:aws:s3:{copy.target}::{copy.destination}"}
        self.s3[copy.account, copy.source].put_bucket_replication(
            Bucket=copy.bucket,
            ReplicationConfiguration={"Role": "arn:aws:iam::1:role/copy", "Rules": [rule]},
        )

    def wait_for_copies(self, moment):
        """Write to each bucket, and wait until its owner can read that in the other region."""
        for copy in COPIES:
            key = f"{moment}/{copy.source}"
            self.s3[copy.account, copy.source].put_object(Bucket=copy.bucket, Key=key, Body=b"x")
        for copy in COPIES:
            there, bodies = self.s3[copy.account, copy.target], {f"{moment}/{copy.source}": b"x"}
            wait_for_bodies(there, copy.destination, bodies, 60, copy.target)


def test_paired_regions_keep_copying_for_all_accounts_during_an_upgrade(clusters, tmp_path):
    clusters.end()
    manage = code_of(BEFORE_GRANTS, tmp_path / "code")
    with DevCluster(topology=f"{US}:1,{EU}:1", mode="async", manage=manage) as regions:
        accounts = Accounts(regions)
        for copy in COPIES:
            accounts.set_up(copy)
        regions.manage_file = MANAGE
        shops = {
            copy: Application(accounts.s3[copy.account, copy.source], copy.source, copy.bucket, 0.5)
            for copy in COPIES
        }
        with ExitStack() as stack:
            for shop in shops.values():
                stack.enter_context(shop)
            for name in (node["node_id"] for one in (US, EU) for node in regions.in_region(one)):
                assert "can be upgraded now" in regions.manage(name, "check", "--upgrade")
                regions.restart(name)
                accounts.wait_for_copies(f"after-{name}")

        for copy, shop in shops.items():
            # Without a load balancer, a client gets no answer while its node starts again.
            assert [failure for failure in shop.failures if "Connection" not in failure] == []
            assert shop.bodies and shop.deleted
            there = accounts.s3[copy.account, copy.target]
            bodies = {f"before/{copy.source}": b"before", **shop.bodies}
            wait_for_bodies(there, copy.destination, bodies, 60, copy.target)
            wait_until(
                lambda s3=there, name=copy.destination, gone=shop.deleted: (
                    not gone & set(list_all(s3, name))
                ),
                30,
                "deletes arrive",
            )
        for node in regions.nodes:
            by_s3 = [one for one in COPIES if one.source == node["region"] and not one.is_by_admin]
            grants = regions.api(node, "GET", "/api/grants/")["results"]
            granted = {(grant["account"], grant["region"]) for grant in grants}
            assert granted >= {(copy.account, copy.target) for copy in by_s3}
            for copy in by_s3:
                accounts.put_replication(copy, "copy")
                accounts.put_replication(copy, "another-rule")
        accounts.wait_for_copies("with-new-rules")
        for node in regions.nodes:
            assert regions.api(node, "GET", "/api/failures/")["failures"] == []


@pytest.mark.slow
def test_users_schedules_and_pauses_are_safe_with_older_node(clusters, tmp_path):
    clusters.end()
    manage = code_of(RELEASED, tmp_path / "code")
    with DevCluster(topology="us-east-1:2", manage=manage) as region:
        new, old = region.nodes
        region.manage_file = MANAGE
        region.restart(new["node_id"])
        vera = {"username": "vera", "role": "viewer", "password": "open sesame 42"}
        region.api(new, "POST", "/api/people/", vera)
        region.api(new, "POST", "/api/regions/", {"name": "far", "endpoints": ["127.0.0.1:9"]})
        region.api(new, "POST", "/api/replication/pause", {"reason": "New router"})
        hours = {"days": ["mon"], "from": "09:00", "to": "18:00", "bytes_per_second": 2048}
        limit = {"bytes_per_second": 0, "schedule": [hours | {"zone": "Asia/Tokyo"}]}
        region.api(new, "PUT", "/api/bandwidth", limit)

        there = wait_until(
            lambda: region.api(old, "GET", "/api/bandwidth")["limits"], 60, "a limit"
        )
        assert there[0]["schedule"] == [hours | {"from": "00:00", "to": "09:00"}]
        assert not region.api(old, "GET", "/api/regions/far/")["is_enabled"]
        assert not region.api(new, "GET", "/api/people/vera/")["is_shared"]

        region.restart(old["node_id"])
        wait_until(lambda: region.api(old, "GET", "/api/people/")["count"] == 2, 60, "vera arrives")
        region.api(new, "POST", "/api/people/admin/share/")
        wait_until(
            lambda: region.api(old, "GET", "/api/people/admin/")["is_shared"], 60, "one admin"
        )
