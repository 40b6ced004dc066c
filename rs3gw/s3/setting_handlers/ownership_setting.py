"""Which account owns the objects of a bucket."""

from django import forms

from rs3gw.s3 import bucket_settings
from rs3gw.s3.buckets import policies_and_acls
from rs3gw.s3.core.policies import ownership
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket

OWNERS = {
    "ObjectWriter": "The team that writes them",
    "BucketOwnerPreferred": "The bucket's team, if the writer agrees",
    "BucketOwnerEnforced": "The bucket's team; access control lists are off",
}


class OwnershipForm(SettingForm):
    owner = forms.ChoiceField(
        label="Objects belong to", choices=OWNERS.items(), widget=forms.RadioSelect
    )

    def current_values(self) -> Values:
        return {"owner": self.settings.ownership}

    def to_document(self, values: Values) -> bytes:
        return ownership.ownership_controls_xml(values["owner"])


class Handler(S3SettingHandler):
    title = "Owner of objects"
    tab = Tab.ACCESS
    meaning = "This matters when other teams write here."
    form = OwnershipForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(policies_and_acls.get_ownership)
    put = staticmethod(policies_and_acls.put_ownership)

    def parse(self, body: bytes) -> bytes:
        return ownership.ownership_controls_xml(ownership.parse_ownership_controls(body))

    def summary(self, bucket: Bucket) -> list[str]:
        return [f"{OWNERS[bucket_settings.for_bucket(bucket).ownership]}."]
