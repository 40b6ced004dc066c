"""Storage classes at S3 endpoints; `rs3gw.s3.tiers` moves objects there."""

from django.db import models

from rs3gw.common.name_validator import NameValidator


class StorageClass(models.Model):
    """Where the objects of a storage class are kept.

    `uid` names its register and its folder. Names are not unique: if two nodes create one at the
    same time, both places stay readable. The fields from `actor` on are this node's own. `actor`
    is its writer id when it learned of the class; a node that is restored gets another one.
    """

    uid = models.CharField(primary_key=True, max_length=16, editable=False)
    name = models.CharField(
        max_length=32,
        validators=[
            NameValidator(
                r"^(?!STANDARD\Z)[A-Z][A-Z0-9_-]*\Z",
                "Use capital letters, digits, _ and -. STANDARD always stays on the nodes.",
            )
        ],
        help_text="As lifecycle rules name it: STANDARD_IA, GLACIER, or your own, such as COLD.",
    )
    endpoint = models.CharField(max_length=63, help_text="A connected S3 endpoint.")
    bucket = models.CharField(
        max_length=63,
        validators=[
            NameValidator(
                r"^[a-z0-9][a-z0-9.-]+[a-z0-9]\Z",
                "Use 3 to 63 lower-case letters, digits, dots and hyphens.",
            )
        ],
        help_text="A bucket at the endpoint, without versioning and lifecycle rules.",
    )
    prefix = models.CharField(
        max_length=200,
        blank=True,
        default="",
        validators=[
            NameValidator(
                r"(?a)^[\w-][\w.-]*(/[\w-][\w.-]*)*/?\Z",
                "Use letters, digits, _, - and dots, with / between folders.",
            )
        ],
        help_text="A folder in that bucket, such as rs3gw/.",
    )
    endpoint_class = models.CharField(
        "class at the endpoint",
        max_length=32,
        blank=True,
        default="",
        db_default="",
        validators=[NameValidator(r"^[A-Z][A-Z0-9_-]*\Z", "Use capital letters, digits, _ and -.")],
        help_text="The endpoint's own class for objects that move from now on, such as "
        "STANDARD_IA or GLACIER_IR at Amazon. Empty for its default.",
    )
    brings_back = models.BooleanField(
        "bring objects back",
        default=False,
        help_text="Nothing more is moved, and all objects return to the disks of the nodes.",
    )
    actor = models.BigIntegerField(default=0, editable=False)
    stored_bytes = models.BigIntegerField(default=0, editable=False)
    counted_ms = models.BigIntegerField(default=0, editable=False)
    moved_bytes = models.BigIntegerField(default=0, editable=False)
    read_bytes = models.BigIntegerField(default=0, editable=False)
    freed_bytes = models.BigIntegerField(default=0, editable=False)
    problem = models.TextField(default="", editable=False)

    class Meta:
        ordering = ["name", "uid"]
        verbose_name_plural = "storage classes"

    def __str__(self) -> str:
        return self.name

    @property
    def folder(self) -> str:
        return f"{self.prefix.rstrip('/')}/{self.uid}/".lstrip("/")

    def add(self, **amounts: int) -> None:
        """Add to this node's counters."""
        sums = {name: models.F(name) + amount for name, amount in amounts.items()}
        StorageClass.objects.filter(pk=self.pk).update(**sums)


class UnusedCopy(models.Model):
    """A copy at an endpoint that no node has needed since a time."""

    storage_class = models.ForeignKey(StorageClass, on_delete=models.CASCADE)
    name = models.CharField(max_length=128, db_index=True)
    since = models.DateTimeField()

    def __str__(self) -> str:
        return self.name
