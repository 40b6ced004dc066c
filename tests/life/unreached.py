"""Why no tour reaches a step, a scheduled task or a changing route. `*` stands for any text."""


def _rest(paths):
    return [f"* /api/{path}" for path in paths.split()]


def _s3(names):
    return [f"S3 {name}" for name in names.split()]


REASONS = {
    "It takes a minute. `found` has it, and drawn lives do.": ["step write_until_refused"],
    "Only drawn lives come into the state that calls for it.": _rest(
        """conflicts/*/dismiss/ failures/retry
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
    "It needs a mail server or MinIO.": _rest("mail-server/ minio/* takeover/*"),
    "A life keeps the webhook, the alerts and the regions that it was installed with.": _rest(
        "alert-channels/{name}/* alerts/* notification-targets/* regions/{name}/ regions/*/remove"
    ),
    "The models of who may do what have it: tests/simulation/regions.": [
        *_rest("grants/* openings/* token/ tokens/*"),
        *_s3("*BucketReplication"),
    ],
    "It matters to browsers, sessions or billing, which the model lacks.": [
        *_rest("s3-sessions/* buckets/*/object/"),
        *_s3("*BucketCors PutBucketRequestPayment *BucketWebsite PostObject PutBucketLogging"),
    ],
    "It gives up writes on purpose, or chooses among them. The model cannot tell which.": _rest(
        """cluster/healing/damaged/* conflicts/*/keep/ conflicts/*/undo/ conflicts/settle/
        buckets/*/conflict-resolution/ deliveries/* failures/skip evictions/ imports/*/cancel/
        held-changes/*/reject/ failover/release rules/*/give-up/"""
    ),
    "The laws rely on what it would remove or change.": [
        *_rest("buckets/*/consistency/ backups/unschedule mirrors/*/decline mirrors/*/deletes"),
        *_s3("DeleteBucketEncryption DeleteBucketLifecycle DeleteObjectTagging"),
    ],
    "It varies or undoes a request that lives make. Only tests/integration tries it.": [
        *_rest(
            """cluster/join-tokens/* *invitations/* people/*/share/ held-deletes/*/usual/
            mirrors/{region} mirrors/*/send-again rules/{name}/ rules/*/restore imports/*/pause/
            imports/*/resume/ storage-classes/*/confirm-restore/"""
        ),
        *_s3("DeleteBucketTagging DeleteBucketOwnershipControls RestoreObject"),
    ],
}
