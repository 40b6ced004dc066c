"""Block Public Access of a bucket."""

from dataclasses import asdict

from rs3gw.s3 import bucket_settings
from rs3gw.s3.buckets import policies_and_acls
from rs3gw.s3.core.policies import ownership
from rs3gw.s3.core.policies.acl import is_public_acl
from rs3gw.s3.core.policies.model import is_public
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values, flag_field
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket

BLOCKS = {
    "block_public_policy": "Refuse new public policies",
    "restrict_public_buckets": "Ignore a public policy",
    "block_public_acls": "Refuse new public access control lists",
    "ignore_public_acls": "Ignore public access control lists",
}


class PublicAccessForm(SettingForm):
    def current_values(self) -> Values:
        self.fields = {name: flag_field(label) for name, label in BLOCKS.items()}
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

    def parse(self, body: bytes) -> bytes:
        return ownership.public_access_block_xml(ownership.parse_public_access_block(body))

    def summary(self, bucket: Bucket) -> list[str]:
        config = bucket_settings.for_bucket(bucket)
        state = "Private."
        if is_bucket_public(bucket):
            state = "Public: anybody has access."
        elif policies_and_acls.honors_public_acls(config):
            state += " Clients can make single objects public."
        blocks = [
            text for name, text in BLOCKS.items() if getattr(config.public_access_block, name)
        ]
        return [state, *(f"{text}." for text in blocks)]


def is_bucket_public(bucket: Bucket) -> bool:
    config = bucket_settings.for_bucket(bucket)
    block = config.public_access_block
    if config.policy and is_public(config.policy) and not block.restrict_public_buckets:
        return True
    return policies_and_acls.honors_public_acls(config) and is_public_acl(config.acl_of(bucket))
