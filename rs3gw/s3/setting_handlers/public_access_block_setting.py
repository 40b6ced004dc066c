"""Block Public Access of a bucket."""

from dataclasses import asdict

from rs3gw.people import current_login
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import cached_users
from rs3gw.s3.buckets import policies_and_acls, staff_blocks
from rs3gw.s3.core.policies import ownership
from rs3gw.s3.core.policies.acl import is_public_acl
from rs3gw.s3.core.policies.model import is_public
from rs3gw.s3.core.policies.public_access_locks import Rank
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values, flag_field
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket

BLOCKS = {
    "block_public_policy": "Refuse new public policies",
    "restrict_public_buckets": "Ignore a public policy",
    "block_public_acls": "Refuse new public access control lists",
    "ignore_public_acls": "Ignore public access control lists",
}
_STAYS_PUBLIC = "The bucket stays public by its existing {}. To end that, tick “{}”."


class PublicAccessForm(SettingForm):
    def current_values(self) -> Values:
        self.fields = {name: flag_field(label) for name, label in BLOCKS.items()}
        for name, rank in staff_blocks.locks_of(self.bucket).items():
            if rank > _rank_of_actor():
                self.fields[name].disabled = True
                self.fields[name].help_text = f"An {rank.name.lower()} has set this."
        return asdict(self.settings.public_access_block)

    def to_document(self, values: Values) -> bytes:
        return ownership.public_access_block_xml(ownership.PublicAccessBlock(**values))


class Handler(S3SettingHandler):
    title = "Public access"
    tab = Tab.ACCESS
    meaning = "Tick all four to keep everything private. To make objects public, change the policy."
    form = PublicAccessForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(policies_and_acls.get_public_access_block)
    put = staticmethod(policies_and_acls.put_public_access_block)
    delete = staticmethod(policies_and_acls.delete_public_access_block)

    def parse(self, body: bytes) -> bytes:
        return ownership.public_access_block_xml(ownership.parse_public_access_block(body))

    def write(self, bucket: Bucket, document: str, *, author: str) -> None:
        if rank := _rank_of_actor():
            text = self.normalize(document) if document else "<PublicAccessBlockConfiguration/>"
            wanted = ownership.parse_public_access_block(text.encode())
            current_actor().require(bucket, "PutPublicAccessBlock")
            staff_blocks.admit_change(bucket, wanted, rank, author)
        super().write(bucket, document, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        config = bucket_settings.for_bucket(bucket)
        state = "Private."
        if cached_users.is_disabled(bucket.owner):
            state = "Closed to everybody while its team is disabled."
        elif is_bucket_public(bucket):
            state = "Public: anybody has access."
        elif policies_and_acls.honors_public_acls(config):
            state += " Clients can make single objects public."
        locks = staff_blocks.locks_of(bucket).items()
        notes = {name: f" (set by an {rank.name.lower()})" for name, rank in locks}
        blocks = [
            text + notes.get(name, "")
            for name, text in BLOCKS.items()
            if getattr(config.public_access_block, name)
        ]
        return [state, *(f"{text}." for text in blocks)]

    def warnings(self, bucket: Bucket) -> list[str]:
        found = super().warnings(bucket)
        config = bucket_settings.for_bucket(bucket)
        block = config.public_access_block
        has_policy = config.policy and is_public(config.policy)
        if block.block_public_policy and has_policy and not block.restrict_public_buckets:
            found.append(_STAYS_PUBLIC.format("policy", BLOCKS["restrict_public_buckets"]))
        has_acl = is_public_acl(config.acl_of(bucket))
        if block.block_public_acls and has_acl and policies_and_acls.honors_public_acls(config):
            found.append(_STAYS_PUBLIC.format("access control list", BLOCKS["ignore_public_acls"]))
        return found


def _rank_of_actor() -> Rank:
    if current_actor().member_id:
        return Rank.ACCOUNT
    return Rank.ADMIN if current_login.has_permission(ADMIN_ONLY) else Rank.OPERATOR


def is_bucket_public(bucket: Bucket) -> bool:
    config = bucket_settings.for_bucket(bucket)
    block = config.public_access_block
    if config.policy and is_public(config.policy) and not block.restrict_public_buckets:
        return True
    return policies_and_acls.honors_public_acls(config) and is_public_acl(config.acl_of(bucket))
