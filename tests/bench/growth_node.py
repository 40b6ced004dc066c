"""A node in this process whose data can grow in one dimension, and the calls that are measured."""

import itertools
import re
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from html import unescape
from pathlib import Path

from botocore.exceptions import ClientError
from django.conf import settings
from django.contrib.auth import get_user_model
from django.test import Client
from django.urls import Resolver404, resolve

from replication.log import entry_conversion, write_holds
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applier
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.regions.connections import region_writes
from replication.repair import log_and_tombstone_cleanup as cleanup
from replication.repair.anti_entropy import index_sums
from rs3gw.common import cache, clock, hlc, identity, ids
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.lifecycle import expiry_run
from rs3gw.storage import blobs, clock_shards, commit, key_heads, selectors, usage
from rs3gw.storage.core.siblings import causal_context
from rs3gw.storage.models import MultipartUpload, UploadPart
from rs3gw.storage.multipart_parts import PART_SIZE_MIN_BYTES
from tests import large_data
from tests.integration.s3.in_process import client_of_views

ROUTES = Path(__file__).resolve().parents[1] / "vectors" / "rest-api.txt"
JSON = "application/json"
AT = {"Bucket": "photos", "Key": "state"}
IN_BUCKET = {"Bucket": "photos"}
TAGS = {"TagSet": [{"Key": "kind", "Value": "state"}]}
SETTINGS = [
    "acl",
    "cors",
    "encryption",
    "lifecycle_configuration",
    "location",
    "logging",
    "notification_configuration",
    "ownership_controls",
    "policy",
    "replication",
    "request_payment",
    "tagging",
    "versioning",
    "website",
]
# The names that fill the parameters of REST routes, by the start of the route.
NAMES = {
    "/api/buckets/": "photos",
    "/api/s3-users/": "user-0",
    "/api/rules/": "rule-0",
    "/api/regions/": "elsewhere",
    "/api/notification-targets/": "target-0",
}


class GrowingNode:
    """Each `add_...` method adds so many items; `address` is a port that refuses connections."""

    def __init__(self, address):
        WorkerNotifier.notify = lambda *_, **__: None
        identity.ensure()
        clock_shards.init_clock()
        self.address, self.s3, self.web = address, client_of_views(), Client()
        self.web.force_login(get_user_model().objects.create_superuser("olga"))
        self.web.raise_request_exception = False
        self.numbers, self.sizes = itertools.count(), {}
        # A write costs more with each writer of its key, so their number must not grow too.
        self.writers, self.member = large_data.new_writers(), ids.new_actor()
        self.version_ids, self.part_count, self.rule_count = [], 0, 0
        self.s3.create_bucket(**IN_BUCKET)
        self.s3.put_bucket_versioning(**IN_BUCKET, VersioningConfiguration={"Status": "Enabled"})
        self.bucket = selectors.get_bucket("photos")
        keys = [f"folder-{n % 50}/{n}" for n in range(2000)]
        commit.run(lambda: large_data.add_objects(self.bucket, keys))
        region_writes.save_region(name="elsewhere", endpoints=[address], pairing_key="k" * 40)
        self.send("patch", "/api/s3-users/root/", {"quota_bytes": 2**50})
        self.part = blobs.stage([bytes(PART_SIZE_MIN_BYTES)])
        self.part.install()

    def send(self, method, path, body):
        response = getattr(self.web, method)(path, body, JSON)
        assert response.status_code < 300, (path, response.content)

    def grow(self, dimension, size):
        before, self.sizes[dimension] = self.sizes.get(dimension, 0), size
        getattr(self, f"add_{dimension}")(range(before, size))
        cache.invalidate()

    def count_buckets(self):
        """Do what the worker would have done by now."""
        for _ in range(3):
            usage.measure(seconds_max=600)

    def add_versions(self, numbers):
        self.version_ids += commit.run(
            lambda: large_data.add_versions(
                self.bucket, "state", len(numbers), writers=self.writers
            )
        )

    def add_parts(self, numbers):
        self.part_count = numbers.stop
        self.upload_id = self.new_upload()["UploadId"]

    def new_upload(self):
        upload_id = self.s3.create_multipart_upload(**IN_BUCKET, Key="video")["UploadId"]
        fields = {
            "upload": MultipartUpload.objects.get(upload_id=upload_id),
            "size_bytes": PART_SIZE_MIN_BYTES,
            "etag": self.part.md5_hex,
            "sha256": self.part.sha256_hex,
            "uploaded_at": clock.utcnow(),
        }
        numbers = range(1, self.part_count + 1)
        UploadPart.objects.bulk_create(UploadPart(number=number, **fields) for number in numbers)
        return {**IN_BUCKET, "Key": "video", "UploadId": upload_id}

    def add_uploads(self, numbers):
        fields = {"bucket": self.bucket, "initiated_at": clock.utcnow()}
        MultipartUpload.objects.bulk_create(
            MultipartUpload(
                upload_id=ids.new_upload_id(identity.load().node_id), key=f"up/{n}", **fields
            )
            for n in numbers
        )

    def add_buckets(self, numbers):
        large_data.add_buckets(f"bucket-{number}" for number in numbers)

    def add_users(self, numbers):
        for number in numbers:
            users.create_user(user_id=f"user-{number}")
            access_keys.create_access_key(owner=f"user-{number}")

    def add_rules(self, numbers):
        """Add lifecycle rules to one bucket, and replication rules to as many buckets."""
        self.rule_count = numbers.stop
        self.put_lifecycle()
        for number in numbers:
            rule = {"name": f"rule-{number}", "bucket": f"bucket-{number}", "region": "elsewhere"}
            self.send("post", "/api/rules/", rule)

    def put_lifecycle(self):
        rules = [
            {"ID": str(n), "Status": "Enabled", "Filter": {"Prefix": f"folder-{n}/"}}
            | {"Expiration": {"Days": 400}}
            for n in range(self.rule_count)
        ]
        self.s3.put_bucket_lifecycle_configuration(
            **IN_BUCKET, LifecycleConfiguration={"Rules": rules}
        )

    def add_targets(self, numbers):
        for number in numbers:
            target = {"endpoint": f"http://{self.address}/hook", "accounts": ["*"]}
            self.send("put", f"/api/notification-targets/target-{number}/", target)
        queues = [
            {
                "QueueArn": f"arn:aws:sqs:{settings.RS3GW_REGION}::target-{number}",
                "Events": ["s3:ObjectCreated:*"],
                "Filter": {"Key": {"FilterRules": [{"Name": "prefix", "Value": f"to-{number}/"}]}},
            }
            for number in range(numbers.stop)
        ]
        self.s3.put_bucket_notification_configuration(
            **IN_BUCKET,
            NotificationConfiguration={"QueueConfigurations": queues},
            SkipDestinationValidation=True,
        )

    def calls(self, word):
        """Return functions that prepare a call and return it, for the names with this word."""
        found = self.s3_calls() | self.job_calls()
        if not word.startswith(("S3", "job")):
            found |= self.rest_calls() | self.page_calls()
        return {name: call for name, call in found.items() if word in name}

    def s3_calls(self):
        def call(name, make_arguments):
            def prepare():
                arguments = make_arguments() if callable(make_arguments) else make_arguments
                return lambda: self.call_s3(name.partition(",")[0], arguments)

            return prepare

        def oldest(count):
            self.add_versions(range(count))
            some, self.version_ids = self.version_ids[:count], self.version_ids[count:]
            return [{"Key": "state", "VersionId": one} for one in some]

        def completion():
            parts = [
                {"PartNumber": n + 1, "ETag": self.part.md5_hex} for n in range(self.part_count)
            ]
            return self.new_upload() | {"MultipartUpload": {"Parts": parts}}

        def new_keys():
            return [{"Key": f"gone/{next(self.numbers)}"} for _ in range(1000)]

        def new_name():
            return {"Bucket": f"new-{next(self.numbers)}"}

        def upload():
            return {**IN_BUCKET, "Key": "video", "UploadId": self.upload_id}

        video = {**IN_BUCKET, "Key": "video"}
        yesterday = (clock.utcnow() - timedelta(days=1)).isoformat()
        arguments = {
            "put_object": AT | {"Body": b"x"},
            "put_object, a new key": lambda: IN_BUCKET | {"Key": f"new/{next(self.numbers)}"},
            "copy_object": AT | {"CopySource": "photos/folder-1/1"},
            "put_object_tagging": AT | {"Tagging": TAGS},
            "put_object_acl": AT | {"ACL": "bucket-owner-full-control"},
            "get_object_attributes": AT | {"ObjectAttributes": ["ETag"]},
            **dict.fromkeys(("get_object", "head_object", "get_object_acl"), AT),
            **dict.fromkeys(("get_object_tagging", "delete_object_tagging", "delete_object"), AT),
            "head_object, a deleted key": AT,
            "delete_object, a version": lambda: IN_BUCKET | oldest(1)[0],
            "delete_objects, 100 versions": lambda: (
                IN_BUCKET | {"Delete": {"Objects": oldest(100)}}
            ),
            "delete_objects, 1000 keys": lambda: IN_BUCKET | {"Delete": {"Objects": new_keys()}},
            "list_objects": IN_BUCKET | {"Delimiter": "/"},
            "list_objects_v2": IN_BUCKET,
            "list_object_versions": IN_BUCKET | {"Prefix": "state", "MaxKeys": 200},
            "list_multipart_uploads": IN_BUCKET | {"MaxUploads": 200},
            "list_multipart_uploads, by folder": IN_BUCKET | {"Delimiter": "/"},
            "create_multipart_upload": video,
            "upload_part": lambda: upload() | {"PartNumber": 1, "Body": b"x"},
            "list_parts": lambda: upload() | {"MaxParts": 200},
            "abort_multipart_upload": self.new_upload,
            "complete_multipart_upload": completion,
            "head_object, of parts": video,
            "get_object, a range of parts": video | {"Range": "bytes=0-99"},
            "list_buckets": {},
            "list_buckets, a page": {"MaxBuckets": 100},
            "create_bucket": new_name,
            "delete_bucket": lambda: self.emptied_bucket(1),
            "delete_bucket, an emptied one": lambda: self.emptied_bucket(self.sizes["versions"]),
            "head_bucket": IN_BUCKET,
            "put_bucket_tagging": IN_BUCKET | {"Tagging": TAGS},
            **{f"get_bucket_{name}": IN_BUCKET for name in SETTINGS},
        }
        past = f"/api/buckets/photos/objects/?prefix=state&as_of={yesterday[:19]}Z"
        return {f"S3 {name}": call(name, made) for name, made in arguments.items()} | {
            "S3 put_bucket_lifecycle_configuration": lambda: self.put_lifecycle,
            "REST the objects of yesterday": self.getter(past),
        }

    def call_s3(self, operation, arguments):
        # Settings that a bucket lacks, and deleted keys, are errors.
        with suppress(*([ClientError] if operation.startswith(("get_bucket", "head")) else [])):
            getattr(self.s3, operation)(**arguments)

    def emptied_bucket(self, count):
        """Return the name of a bucket that has only tombstones."""
        bucket = bucket_writes.create_bucket(name=f"emptied-{next(self.numbers)}")
        commit.run(lambda: large_data.add_versions(bucket, "state", 0, deleted=count))
        return {"Bucket": bucket.name}

    def job_calls(self):
        def lifecycle():
            expiry_run.run_now(selectors.get_bucket("photos"))

        def recreation():
            name = self.emptied_bucket(self.sizes["versions"])
            self.s3.delete_bucket(**name)
            return lambda: self.s3.create_bucket(**name)

        def purge():
            commit.run(lambda: large_data.add_versions(self.bucket, "old", 0, deleted=400))
            return cleanup.purge_tombstones

        return {
            "S3 create_bucket, a deleted one": recreation,
            "job: apply 500 writes of a member": self.batch_of_member,
            "job: check all tombstones": purge,
            "job: lifecycle rules": lambda: lifecycle,
            "job: update the index sums": lambda: index_sums.update,
            "job: update the write holds": lambda: lambda: commit.run(write_holds.update_buckets),
            "job: trim the log": lambda: lambda: cleanup.trim_log(before=clock.utcnow()),
        }

    def batch_of_member(self):
        [template] = key_heads.newest_entries_of_key(self.bucket.pk, "folder-1/1", 1)
        context = causal_context(key_heads.read_heads(self.bucket.pk, "state"))
        actor, region, events = self.member, settings.RS3GW_REGION, []
        first_seq = context.get(actor, 0) + 1
        for seq in range(first_seq, first_seq + 500):
            entry = replace(template, key="state", version_id=ids.new_version_id(), context=context)
            entry.actor, entry.seq, entry.hlc = actor, seq, hlc.pack(clock.now_ms()) + seq
            events.append(
                entry_conversion.event_from_entry(entry, self.bucket, origin_region=region)
            )
            context = context.with_dot(actor, seq)
        batch = Batch(
            sender_node="other", sender_region=region, cluster_id="", events=tuple(events)
        )
        return lambda: applier.apply_batch(batch, applier.Sender(node_id="other", region=region))

    def getter(self, path):
        return lambda: lambda: self.web.get(path).getvalue()

    def rest_calls(self):
        calls = {}
        for route, *methods in map(str.split, ROUTES.read_text().splitlines()):
            name = next((name for start, name in NAMES.items() if route.startswith(start)), "")
            path = re.sub(r"\{\w+\}", name, route, count=1) if name else route
            if "get" in methods and "{" not in path and self.is_page(f"{path}/"):
                calls[f"REST {route}"] = self.getter(f"{path}/")
        return calls | {"REST /metrics": self.getter("/metrics")}

    def is_page(self, path):
        response = self.web.get(path)
        return response.status_code == 200 and not response.streaming

    def page_calls(self):
        """Follow the links of the admin, and return one page for each of its routes."""
        query = "?bucket=photos"
        waiting = ["/admin/", f"/admin/buckets/browse/{query}", f"/admin/buckets/settings/{query}"]
        calls, seen = {}, set()
        while waiting:
            path = waiting.pop(0)
            try:
                route = resolve(path.partition("?")[0]).route
            except Resolver404:
                continue
            if route in seen or "logout" in route:
                continue
            seen.add(route)
            response = self.web.get(path)
            if response.status_code == 200 and not response.streaming:
                calls[f"page {path.partition('?')[0]}"] = self.getter(path)
                links = re.findall(r'href="(/admin/[^"#]*)', response.content.decode())
                waiting += sorted(map(unescape, links), key=lambda link: "photos" not in link)
        return calls
