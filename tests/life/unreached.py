"""Why no tour reaches a step, a scheduled task or a changing route. `*` stands for any text."""


def _rest(paths):
    return [f"* /api/{path}" for path in paths.split()]


def _s3(names):
    return [f"S3 {name}" for name in names.split()]


REASONS = {
    "The product fails it: a lone node accepts more than it has room to protect.": [
        "step write_until_refused"
    ],
    "Only drawn lives come into the state that calls for it.": _rest(
        """access-keys/{access_key_id}/ people/{username}/ conflicts/*/dismiss/ failures/retry
        quarantine/* held-changes/*/approve/ held-deletes/*/release/ encryption-keys/*/deletion/"""
    ),
    "It changes nothing that is stored.": _rest(
        """buckets/*/lifecycle/preview/ buckets/*/presign/ buckets/*/space/next/ rules/preview
        encryption-keys/test/ outage regions/*/test/ regions/try"""
    ),
    "It changes only what people are shown, or ends a trial.": _rest(
        "checklist/* refusals/dismiss drills/* rehearsal/stop disks/{id}/"
    ),
    "Lives do the same by S3, or through Running work.": _rest(
        """buckets/ buckets/{name}/ buckets/*/settings/* cluster/healing/jobs/{id}/*
        comparisons/{id}/* jobs/{name}/*"""
    ),
    "It needs a server of another kind: a mail server, a webhook, MinIO or an S3 provider.": [
        *_rest("alert-channels/* alerts/* mail-server/ notification-targets/*"),
        *_rest("imports/* minio/* storage-classes/* regions/"),
        *_s3("PutBucketNotificationConfiguration RestoreObject"),
    ],
    "The models of who may do what have it: tests/simulation/regions.": [
        *_rest("grants/* openings/* people/ s3-policies/* s3-users/{user_id}/* token/ tokens/*"),
        *_s3("*PublicAccessBlock *BucketReplication"),
    ],
    "The model knows who owns an object, and no finer rights.": [
        *_rest("access-keys/*/rotate/ *invitations/* people/*/share/ s3-groups/* s3-sessions/*"),
        *_s3("*BucketCors *BucketOwnershipControls Put*Acl PutBucketRequestPayment *BucketWebsite"),
    ],
    "The model follows the bytes of a version, and no later change of its attributes.": [
        *_rest("buckets/*/object/ buckets/*/object/tags/"),
        *_s3("*ObjectTagging PutObjectLegalHold PutObjectRetention"),
    ],
    "It gives up writes on purpose, or chooses among them. The model cannot tell which.": _rest(
        """cluster/healing/damaged/* conflicts/*/keep/ conflicts/*/undo/ conflicts/settle/
        buckets/*/conflict-resolution/ deliveries/* failures/skip evictions/
        held-changes/*/reject/ failover/hand-over failover/release"""
    ),
    "A life keeps the link, the write mode and the features that it was installed with.": [
        *_rest("mirrors/ mirrors/{region}* regions/{name}/ regions/*/remove rules/{name}/"),
        *_rest("rules/*/restore buckets/*/consistency/ backups/unschedule"),
        *_s3("DeleteBucketEncryption DeleteBucketLifecycle"),
    ],
    "It has no step yet. Only tests/integration tries it, without accidents.": [
        *_rest(
            """backups/stop bandwidth/lift buckets/*/backpressure/ buckets/*/delete-guard/
            buckets/*/delete-objects/ buckets/*/empty/ buckets/*/object/restore/ lanes/*
            cluster/join-tokens/* cluster/links encryption-keys/{account}/{name}/
            held-deletes/*/usual/ regions/*/key trace/copy"""
        ),
        *_s3("DeleteBucketTagging PostObject PutBucketLogging"),
    ],
}
