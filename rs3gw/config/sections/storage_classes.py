"""Storage classes at S3 endpoints."""

from replication.models import StorageClass
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import Section, check_fields, rest_defaults
from rs3gw.s3.tiers import classes
from rs3gw.s3.tiers.api import StorageClassSerializer
from rs3gw.s3.tiers.core import endpoint_classes


def _validate_fields(name: str, fields: Fields) -> Fields:
    check_fields(StorageClass(name=name, **fields), set(classes.FIELDS))
    if why := endpoint_classes.why_unreadable(fields["endpoint_class"]):
        raise BadField(why, "endpoint_class")
    return fields


def _read() -> dict[str, Fields]:
    return {row.pop("name"): row for row in StorageClass.objects.reverse().values(*classes.FIELDS)}


def _save(change: Change, author: str) -> None:
    name, after = change.name, change.after
    if change.action == Action.CREATE:
        classes.create({"name": name, **after}, author=author)
    else:
        classes.change(
            classes.get(name),
            brings_back=after["brings_back"],
            endpoint_class=after["endpoint_class"],
            author=author,
        )


STORAGE_CLASSES = Section(
    kind=SectionSchema(
        section="storage_classes",
        noun="storage class",
        defaults=rest_defaults(StorageClassSerializer, without=["name"]),
        fixed=frozenset({"endpoint", "bucket", "prefix"}),
        check=_validate_fields,
    ),
    permission="replication.change_storageclass",
    read=_read,
    save=_save,
    remove=lambda name, author: classes.remove(classes.get(name), author=author),
)
