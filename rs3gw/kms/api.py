"""`/api/encryption-keys/`."""

from collections.abc import Collection
from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.failover import key_checks
from replication.regions.grants.api import PatternsField
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.kms import key_deletion, key_erasure, key_usage, services, stored_keys
from rs3gw.kms.stored_keys import Key
from rs3gw.people import members

ALIASES_HELP = "Other names of the key. The alias aws/s3 makes it the account's default key."
ProtectedSerializer = serializer_of(
    key_usage.Protected,
    objects="All versions count, also those in the history and kept deletes.",
    is_complete="False if the count was stopped after 10 seconds.",
    older_versions="Those of the objects that are not the newest version of their name.",
    backups="The kept backups of this region that need the key, or may need it.",
    regions="The other regions that have the key. Each must approve its deletion.",
    obstacle="What keeps you from deleting the key; empty if nothing was found.",
)


def may_manage_keys(request: Any, **_: Any) -> Collection[str]:
    """Admit owners; the services limit them to their teams."""
    members.any_owner(request)
    return [services.PERMISSION]


class EncryptionKeySerializer(Serializer):
    """A named key for SSE-KMS."""

    id = serializers.CharField()
    account = serializers.CharField(source="value.account")
    name = serializers.CharField(source="value.name")
    arn = serializers.CharField(source="value.arn")
    aliases = serializers.ListField(child=serializers.CharField(), source="value.aliases")
    vault_key = serializers.CharField(source="value.vault_key", help_text="Empty for the keyring.")
    state = serializers.CharField(help_text="enabled, disabled, pending_deletion or deleted.")
    is_default = serializers.SerializerMethodField()
    versions = serializers.SerializerMethodField()
    created_at = serializers.DateTimeField()
    deletes_at = serializers.DateTimeField(allow_null=True)
    waits_for = serializers.SerializerMethodField()

    def get_waits_for(self, key: Key) -> str:
        """Return what the erasure waits for; empty unless the key is pending deletion."""
        return key_erasure.waits_for(key)

    def get_is_default(self, key: Key) -> bool:
        """Return whether requests that name no key get this one."""
        return stored_keys.arn_of(key.value.account, "") == key.value.arn

    def get_versions(self, key: Key) -> int:
        """Return their number; each rotation adds one."""
        return len(key.versions)


class EncryptionKeysSerializer(Serializer):
    """The keys that are not deleted."""

    results = EncryptionKeySerializer(many=True)


class NewEncryptionKeySerializer(Serializer):
    """A new key."""

    account = serializers.CharField(max_length=64)
    name = serializers.CharField(max_length=64)
    vault_key = serializers.CharField(
        default="", allow_blank=True, help_text="A key of Vault's transit engine. Only for admins."
    )
    aliases = PatternsField(default=list, help_text=ALIASES_HELP)


class EncryptionKeyAliasesSerializer(Serializer):
    """All aliases of a key."""

    aliases = PatternsField(required=False, help_text=ALIASES_HELP)


class EncryptionKeyDeletionSerializer(Serializer):
    """When a key is erased."""

    wait_days = serializers.IntegerField(
        default=key_deletion.DAYS, min_value=key_deletion.DAYS_MIN, max_value=key_deletion.DAYS_MAX
    )
    loses_objects = serializers.BooleanField(
        default=False, help_text="Without it, a key that objects or kept backups need gets 409."
    )


class _KeysView(APIView):
    access = Access(read=ANY_LOGIN, change=services.PERMISSION, members=may_manage_keys)

    @property
    def author(self) -> str:
        return self.request.user.get_username()


class KeysView(_KeysView):
    @operation("encryption_keys_list", answer=EncryptionKeysSerializer)
    def get(self, request: Request) -> object:
        """List the encryption keys."""
        return {"results": services.visible_keys()}

    @operation(
        "encryption_keys_create",
        body=NewEncryptionKeySerializer,
        answer=EncryptionKeySerializer,
        status=201,
    )
    def post(self, request: Request, data: Data) -> Key:
        """Create a key for an account. A key of Vault is tried first."""
        return services.create(**data, author=self.author)


class KeyView(_KeysView):
    @operation("encryption_keys_read", answer=EncryptionKeySerializer)
    def get(self, request: Request, account: str, name: str) -> Key:
        """Return a key, by its name or ID."""
        return services.get(account, name)

    @operation(
        "encryption_keys_change",
        body=EncryptionKeyAliasesSerializer,
        answer=EncryptionKeySerializer,
    )
    def patch(self, request: Request, data: Data, account: str, name: str) -> Key:
        """Replace the aliases of a key."""
        return services.change(services.get(account, name), **data, author=self.author)


class UsageView(_KeysView):
    @operation("encryption_keys_usage", answer=ProtectedSerializer)
    def get(self, request: Request, account: str, name: str) -> object:
        """Show the objects, versions and backups that a key protects in this region."""
        return key_deletion.preview(services.get(account, name))


class EnableView(_KeysView):
    @operation("encryption_keys_enable", answer=EncryptionKeySerializer)
    def post(self, request: Request, account: str, name: str) -> Key:
        """Let a key be used again."""
        return services.change(services.get(account, name), is_enabled=True, author=self.author)


class DisableView(_KeysView):
    @operation("encryption_keys_disable", answer=EncryptionKeySerializer)
    def post(self, request: Request, account: str, name: str) -> Key:
        """Refuse all reads and writes with a key, at every site."""
        return services.disable_all_named(account, name, author=self.author)


class RotateView(_KeysView):
    @operation("encryption_keys_rotate", answer=EncryptionKeySerializer)
    def post(self, request: Request, account: str, name: str) -> Key:
        """Add a version for new objects, and start the job that wraps the older ones again."""
        return services.rotate(services.get(account, name), author=self.author)


class DeletionView(_KeysView):
    @operation(
        "encryption_keys_schedule_deletion",
        body=EncryptionKeyDeletionSerializer,
        answer=EncryptionKeySerializer,
    )
    def post(self, request: Request, data: Data, account: str, name: str) -> Key:
        """Disable a key now, and erase it after at least seven days."""
        return key_deletion.schedule(services.get(account, name), **data, author=self.author)

    @operation("encryption_keys_cancel_deletion", answer=EncryptionKeySerializer)
    def delete(self, request: Request, account: str, name: str) -> Key:
        """Keep a key that is pending deletion. It stays disabled."""
        return key_deletion.cancel(services.get(account, name), author=self.author)


class TestView(APIView):
    access = Access(change=services.PERMISSION)

    @operation("encryption_keys_test", status=204)
    def post(self, request: Request) -> None:
        """Try each enabled key on each node that is up; an error names what fails."""
        key_checks.require_usable()


_KEY = "encryption-keys/<str:account>/<str:name>/"
urlpatterns = [
    api_path("encryption-keys/", KeysView.as_view(), "encryption-keys"),
    api_path("encryption-keys/test/", TestView.as_view(), "encryption-keys-test"),
    api_path(_KEY, KeyView.as_view(), "encryption-key"),
    api_path(f"{_KEY}usage/", UsageView.as_view(), "encryption-key-usage"),
    api_path(f"{_KEY}enable/", EnableView.as_view(), "encryption-key-enable"),
    api_path(f"{_KEY}disable/", DisableView.as_view(), "encryption-key-disable"),
    api_path(f"{_KEY}rotate/", RotateView.as_view(), "encryption-key-rotate"),
    api_path(f"{_KEY}deletion/", DeletionView.as_view(), "encryption-key-deletion"),
]
