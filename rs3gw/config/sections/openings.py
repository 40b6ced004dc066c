"""Buckets here that are open to accounts of paired regions, by `REGION/BUCKET`."""

from replication.models import BucketOpening
from replication.regions.openings import services
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, sorted_names
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.selectors import find_bucket, get_bucket


def _validate_fields(name: str, fields: Fields) -> Fields:
    region, _, bucket = name.partition("/")
    if not region or check_bucket_name(bucket):
        raise BadField("the name must be REGION/BUCKET, such as eu-west-1/photos")
    checked = sorted_names(fields, "accounts")
    if not checked["accounts"]:
        raise BadField("give the accounts of that region that may write, or leave it out")
    for account in checked["accounts"]:
        services.check_account(account)
    return checked


def _read() -> dict[str, Fields]:
    # Those that do not apply count too: a file must not open a bucket of a new owner unnoticed.
    accounts: dict[str, list[str]] = {}
    for row in BucketOpening.objects.all():
        accounts.setdefault(f"{row.region}/{row.bucket}", []).append(row.account)
    return {name: {"accounts": sorted(names)} for name, names in accounts.items()}


def _orphaned_opening_names() -> set[str]:
    rows = BucketOpening.objects.all()
    applying = [
        row
        for row in rows
        if find_bucket(row.bucket) and not services.has_bucket_owner_changed(row)
    ]
    return _read().keys() - {f"{row.region}/{row.bucket}" for row in applying}


def _bound_bucket_and_owner(change: Change | None, name: str) -> tuple[str, str] | None:
    region, _, bucket = name.partition("/")
    rows = BucketOpening.objects.filter(region=region, bucket=bucket).order_by("opened_at")
    oldest = (rows.filter(account__in=change.after["accounts"]) if change else rows).first()
    return None if oldest is None else (bucket, services.opened_bucket_owner(oldest))


def _save(change: Change, author: str) -> None:
    region, _, name = change.name.partition("/")
    before, after = set(change.before.get("accounts", ())), set(change.after["accounts"])
    for account in sorted(before - after):
        services.close_bucket(bucket=name, region=region, account=account, author=author)
    for account in sorted(after - before):
        services.open_bucket(bucket=get_bucket(name), region=region, account=account, author=author)


def _remove(name: str, author: str) -> None:
    region, _, bucket = name.partition("/")
    for row in BucketOpening.objects.filter(region=region, bucket=bucket):
        services.close_bucket(bucket=bucket, region=region, account=row.account, author=author)


OPENINGS = Section(
    kind=SectionSchema(
        section="openings", noun="opened bucket", defaults={"accounts": []}, check=_validate_fields
    ),
    permission="replication.change_replicationregion",
    read=_read,
    save=_save,
    remove=_remove,
    orphaned=_orphaned_opening_names,
    bound_to=_bound_bucket_and_owner,
)
