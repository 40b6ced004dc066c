"""Tables of API tokens, and of additional user fields."""

from django.conf import settings
from django.db import models


class Person(models.Model):
    """Additional fields of a user. The row outlives its user until other nodes know of the removal.

    Attributes:
        shared_name: The name under which all nodes know the person; "" for one of this node only.
        origin: Distinguishes people of the same name who were created on different nodes.
        digest: Hash of the data that was shared last, to notice changes.
        is_copy: Whether the person came from another node.
        replaces: Whether an admin has just chosen this one to replace others of the name.
        is_shared_with_regions: True if paired regions know and may change the person; False if this
            region keeps them to itself; None while nothing has decided that.
        member_id: Of a member, who is no staff. Memberships name it, so that a later person of the
            same name inherits none.
        part_digests: Like `digest` for each part, so that an arriving change leaves the others.
        sign_on_id: How all nodes know a person of single sign-on.
        login_id: The source of what the person makes; see `sources`.
        password_generation: Grows when a new password ends what was made with the old one.
        is_password_given: Whether somebody else chose the password; None if that is not known.
    """

    user = models.OneToOneField(settings.AUTH_USER_MODEL, null=True, on_delete=models.SET_NULL)
    needs_second_factor = models.BooleanField(default=False)
    shared_name = models.CharField(max_length=150, default="")
    origin = models.CharField(max_length=64, default="")
    digest = models.CharField(max_length=64, default="")
    is_copy = models.BooleanField(default=False)
    replaces = models.BooleanField(default=False)
    is_shared_with_regions = models.BooleanField(null=True, default=None, db_default=None)
    member_id = models.CharField(max_length=24, default="", db_default="")
    part_digests = models.JSONField(null=True, default=None)
    sign_on_id = models.CharField(max_length=24, default="", db_default="")
    login_id = models.CharField(max_length=64, default="", db_default="")
    password_generation = models.BigIntegerField(default=0, db_default=0)
    is_password_given = models.BooleanField(null=True, default=None, db_default=None)

    def __str__(self) -> str:
        return str(self.user or self.shared_name)


class EndedSource(models.Model):
    """A login, token or key that has ended for good, with all that came from it."""

    source = models.CharField(max_length=64, unique=True)
    is_published = models.BooleanField(default=False, db_index=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.source


class ApiToken(models.Model):
    """A token with which a program acts for a person.

    Only its hash is stored, so nobody can read the token again.
    """

    user = models.ForeignKey(
        settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="api_tokens"
    )
    name = models.CharField(max_length=100, blank=True, default="")
    digest = models.CharField(max_length=64, unique=True)
    role = models.CharField(max_length=16)
    created_at = models.DateTimeField()
    expires_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)
    sources = models.JSONField(null=True, default=None, editable=False)

    class Meta:
        verbose_name = "API token"
        ordering = ["-created_at"]

    def __str__(self) -> str:
        return self.name or f"token of {self.user}"

    @property
    def public_id(self) -> int:
        """A number that is the same on all nodes, unlike the primary key."""
        return _public_id(self.digest)

    @property
    def source_token_id(self) -> int | None:
        """The `public_id` of the token that made this one."""
        _login, *tokens = [one for one in self.sources or () if len(one) == 64] or [""]
        return _public_id(tokens[-1]) if tokens else None


def _public_id(digest: str) -> int:
    return int(f"1{digest[:12]}", 16)
