"""What the arguments and options of operations mean, by `command field`, or by `field` for all."""

from rs3gw.command_line import rule_flags

_TEXTS = {
    **{f"rules {name}": text for name, text in rule_flags.HELP.items()},
    "access_key": "The access key at that server.",
    "access_key_id": "An access key.",
    "account": "Only this account.",
    "accounts": "The accounts that may use it: a,b.",
    "alerts format": "slack, mattermost, teams, discord, google-chat, pagerduty, ntfy, telegram or "
    "json. Default: what the address shows.",
    "aliases": "Other names of the key: a,b. aws/s3 makes it the account's default key.",
    "as_of": "The time to go back to.",
    "brings_back": "Bring its objects back to the nodes.",
    "bucket": "Only this bucket.",
    "bucket_export": "The ZIP of `mc admin cluster bucket export`.",
    "buckets": "Only these buckets: a,b.",
    "bytes_per_second": "For each bucket, such as 20MiB/s.",
    "delete_newer": "Also delete the objects that were created since.",
    "destination_bucket": "The bucket's name there, if it differs.",
    "disks limit": "Move at most this fast, such as 50MiB/s.",
    "disks path": "Where the new disk is mounted.",
    "encryption-keys account": "The account or team of the key.",
    "endpoint_class": "The storage class at the endpoint.",
    "exclude": "Leave these buckets out.",
    "expires_seconds": "Lifetime of the token, such as 2h.",
    "explain bucket": "The bucket of the request.",
    "explain key": "The key of the request.",
    "failover force": "Switch immediately, and accept that writes may be lost.",
    "for": "How long, such as 8h.",
    "group": "An S3 group.",
    "hold_seconds": "Longest time to refuse writes, such as 2m.",
    "iam_export": "The ZIP of `mc admin cluster iam export`.",
    "include": "Only these buckets, such as 'prod-*,app'.",
    "loses_objects": "Go on although the key protects objects.",
    "maintenance reason": "Why; the overview shows it.",
    "node_id": "A node of the region.",
    "offer_id": "Accept only this offer.",
    "other_region": "Required if fail-over is agreed with several regions.",
    "overlap": "How long the old key still works; default 7d.",
    "policy": "A policy: JSON, a file, or - for standard input.",
    "buckets prefix": "Only keys with this prefix.",
    "rpo_seconds": "A drill fails if it misses more writes than this, such as 5m.",
    "rto_seconds": "A drill fails if the switch takes longer than this, such as 5m.",
    "rule": "For a backfill: the name of the rule.",
    "rules earlier_deletes": "Also copy the deletes that earlier rules have skipped, which deletes "
    "their copies. Give their number, as `rules preview` shows it.",
    "rules existing_copies": "update or keep: whether copies that earlier rules have made in "
    "another form are sent again; default update.",
    "rules leave_mirror": "Take the bucket out of a mirror with that region, so that the rule "
    "applies. After a fail-over, the region lacks what the rules leave out.",
    "rules limit": "How fast the rule may send, such as 10MB/s. The nodes share a new limit, "
    "unless --limit-per-node is given.",
    "rules prefix": "Only keys that start with this.",
    "secret_key_file": "A file with the secret key; - for standard input.",
    "signing_region": "The region of that server, if it has one.",
    "state": "Only those in this state.",
    "user": "An S3 user.",
    "vault_key": "The key of Vault's transit engine that protects it.",
    "version_id": "This version, not the newest.",
    "wait_days": "Until it is erased: at least 7, by default 30.",
    "writes": "Which regions take writes: main or both.",
}


def of(command: str, field: str) -> str | None:
    return _TEXTS.get(f"{command.split(maxsplit=1)[0]} {field}", _TEXTS.get(field))
