"""Steps and checks that hold for each kind of destination: another region, or an S3 endpoint."""

from datetime import timedelta

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.writes import bucket_writes, object_writes
from replication.models import BucketReplicationConfig, CopyJob, ReplicationEventRecord
from replication.regions.copying import deleted_delivery
from replication.regions.rules import rule_writes
from replication.regions.sync_status import version_status
from rs3gw.common import clock, process_state
from rs3gw.s3.lifecycle.expiry_run import Checkpoint, LifecycleScan
from rs3gw.storage import selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.verify_jobs import work
from tests.integration.s3.lifecycle.ruled_buckets import EXPIRES, TIDIES, keys, set_rules


class Source:
    """A bucket with the rule `out`. A subclass sends its lanes, and reads its copy."""

    def __init__(self, bucket_name, region):
        self.name, self.region = bucket_name, region

    @property
    def bucket(self):
        return selectors.get_bucket(self.name)

    @property
    def rule(self):
        return BucketReplicationConfig.objects.select_related("region").get(name="out")

    def edit(self, name="out", **options):
        rule_writes.save_rule(name=name, bucket=self.name, region=self.region, **options)

    def keep_versions(self):
        bucket_writes.put_bucket_setting(bucket=self.bucket, name="versioning", value="Enabled")

    def put(self, key, data=b"x", **headers):
        body, headers = blobs.stage([data]), ObjectHeaders(**headers)
        return object_writes.put_object(bucket=self.bucket, key=key, body=body, headers=headers)

    def tag(self, key, version_id=None, **tags):
        object_writes.set_attribute(
            bucket=self.bucket, key=key, version_id=version_id, name=TAGGING, value=lambda _: tags
        )

    def delete(self, key, version_id=None):
        object_writes.delete_object(bucket=self.bucket, key=key, version_id=version_id)

    def expire(self):
        """Run lifecycle rules under which everything is due; return the keys that stay."""
        bucket = set_rules(self.bucket, EXPIRES, TIDIES)
        process_state.reset()
        later = clock.utcnow() + timedelta(days=5)
        scan = LifecycleScan(now=later, day_seconds=86_400, start=Checkpoint(), is_forced=True)
        scan.run_bucket(bucket)
        return keys(bucket)

    def status(self, key):
        process_state.reset()
        found = version_status.replication_status(
            self.bucket, selectors.find_entry(self.bucket, key)
        )
        return found and found.status

    def settle(self):
        """Send the lanes, and run all jobs that are due."""
        self.send()
        deleted_delivery.start_due()
        for job in CopyJob.objects.filter(state="running"):
            work(job.name)
        self.send()

    def repair(self):
        order = JobSpec(kind="verify", region=self.region.name, bucket=self.name)
        job = work(controls.start(order, "asked for", restart=True).name)
        self.send()
        return job

    def forget_deletes(self):
        """Remove the log and the tombstones, as the clean-up does after a day."""
        ReplicationEventRecord.objects.all().delete()
        ObjectVersion.objects.filter(state="tombstone").delete()
