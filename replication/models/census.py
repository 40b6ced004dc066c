"""What this node knows about the copies of the region's bodies; see `rs3gw.bodies.census`."""

from django.db import models


class BodyChange(models.Model):
    """A body that the census has to look at, for a job or for none (0)."""

    sha256 = models.TextField()
    job = models.BigIntegerField(default=0, db_default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.sha256


class RegionBody(models.Model):
    """A body that is a file on some member, or should be.

    Attributes:
        nodes: Its `holdings.group_of`, sorted and with spaces: without pieces, the members.
        holdings: The files of each member, unless `nodes` says all.
        is_needed: Whether an object or an upload wants copies of it on the nodes.
        is_settled: Whether it is exactly on its holders, or needs no copies.
        has_right_count: Whether it is settled, or has just enough copies with its stand-ins.
        since_ms: When it was first needed, or last changed its nodes while it had all its copies.
        had_object: Whether a version here has ever named it.
    """

    sha256 = models.CharField(primary_key=True, max_length=64)
    size_bytes = models.BigIntegerField()
    nodes = models.TextField()
    holdings = models.TextField(db_default="")
    is_needed = models.BooleanField()
    is_settled = models.BooleanField()
    has_right_count = models.BooleanField(db_default=True)
    was_protected = models.BooleanField()
    since_ms = models.BigIntegerField()
    had_object = models.BooleanField(db_default=True)

    class Meta:
        default_permissions = ()
        indexes = [
            models.Index(
                fields=["nodes", "since_ms"],
                condition=models.Q(is_needed=True),
                name="replication_bodies_of_nodes",
            ),
            models.Index(
                fields=["sha256"],
                condition=models.Q(is_settled=False),
                name="replication_unsettled_bodies",
            ),
            models.Index(
                fields=["sha256"],
                condition=models.Q(has_right_count=False),
                name="replication_short_or_spare",
            ),
        ]

    def __str__(self) -> str:
        return self.sha256


class DeletedBody(models.Model):
    """The time at which a body was deleted, kept after the census has removed the body's row.

    See `rs3gw.bodies.census.deleted_bodies`.
    """

    sha256 = models.CharField(primary_key=True, max_length=64)
    deleted_ms = models.BigIntegerField(db_index=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.sha256


class CopyGroup(models.Model):
    """The total of the needed bodies that are on exactly these `nodes`.

    The `large` ones among them can be coded.
    """

    nodes = models.TextField(primary_key=True)
    bodies = models.BigIntegerField()
    size_bytes = models.BigIntegerField()
    large_bodies = models.BigIntegerField(db_default=0)
    large_bytes = models.BigIntegerField(db_default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.nodes


class BodyReport(models.Model):
    """Changes of this node's table, for the other members: a `holdings.Report` of each body.

    `position` counts all changes up to its last. `token` is random, so a reader notices if an older
    copy of the database has used the position again. `loss_position` is that of the last report
    after which a body lacked copies.
    """

    position = models.BigIntegerField(primary_key=True)
    token = models.CharField(max_length=16)
    sizes = models.JSONField()
    loss_position = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return str(self.position)


class MemberTable(models.Model):
    """How far this node has read the table of another member.

    Attributes:
        actor: The member's writer ID at that time. An empty disk gives it another.
        position: With `token`, the last report that was read.
        read_to: The last hash while the whole table is being read; None afterwards.
        announced: The member's `TableStatus`, as it last told it.
    """

    node_id = models.CharField(primary_key=True, max_length=63)
    actor = models.BigIntegerField(default=0)
    position = models.BigIntegerField(default=0)
    token = models.CharField(max_length=16, default="")
    read_to = models.TextField(null=True, default="")  # noqa: DJ001  ("" is the start)
    is_whole = models.BooleanField(default=False)
    announced = models.JSONField(default=dict)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.node_id


class BodySweep(models.Model):
    """A pass of the census over the bodies that a change concerns, in the order of their hashes.

    Attributes:
        basis: The state of things for which it was last started.
        notes: What else it keeps; for the map, a checksum of each shard's holders.
    """

    name = models.CharField(primary_key=True, max_length=32)
    basis = models.TextField(default="")
    is_open = models.BooleanField(default=True)
    cursor = models.TextField(default="")
    job = models.BigIntegerField(default=0)
    notes = models.JSONField(default=dict)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.name
