"""Storage classes at S3 endpoints."""

from replication.models import StorageClass
from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.core.plan import Action
from rs3gw.config.sections.section import Order, Section, check_fields
from rs3gw.s3.tiers import classes


def _check(name: str, fields: Fields) -> Fields:
    check_fields(StorageClass(name=name, **fields), set(classes.FIELDS))
    return fields


def _read() -> dict[str, Fields]:
    return {row.pop("name"): row for row in StorageClass.objects.reverse().values(*classes.FIELDS)}


def _save(order: Order) -> None:
    name, after = order.change.name, order.change.after
    if order.change.action == Action.CREATE:
        classes.create({"name": name, **after}, author=order.author)
    else:
        classes.change(classes.get(name), brings_back=after["brings_back"], author=order.author)


STORAGE_CLASSES = Section(
    kind=Kind(
        section="storage_classes",
        noun="storage class",
        defaults={"endpoint": "", "bucket": "", "prefix": "", "brings_back": False},
        fixed=frozenset({"endpoint", "bucket", "prefix"}),
        check=_check,
    ),
    right="replication.change_storageclass",
    read=_read,
    save=_save,
    remove=lambda order: classes.remove(classes.get(order.change.name), author=order.author),
)
