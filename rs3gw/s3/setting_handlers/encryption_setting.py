"""Whether a bucket encrypts new objects by default."""

from rs3gw.s3 import encryption
from rs3gw.s3.core import xml
from rs3gw.s3.setting_handlers.form_base import SettingForm, Values, flag_field
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket


class EncryptionForm(SettingForm):
    is_on = flag_field("Encrypt new objects on disk")

    def current_values(self) -> Values:
        return {"is_on": bool(self.current)}

    def to_document(self, values: Values) -> bytes:
        how = xml.element("ApplyServerSideEncryptionByDefault", xml.tag("SSEAlgorithm", "AES256"))
        document = xml.document("ServerSideEncryptionConfiguration", xml.element("Rule", how))
        return document if values["is_on"] else b""


class Handler(S3SettingHandler):
    title = "Default encryption"
    tab = Tab.SETTINGS
    meaning = (
        "The nodes encrypt and decrypt; clients need no key. Existing objects stay as they are."
    )
    unset = "Off."
    form = EncryptionForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(encryption.get_encryption)
    put = staticmethod(encryption.put_encryption)

    def parse(self, body: bytes) -> bytes:
        return encryption.setting_xml(encryption.parse_setting(body))

    def summary(self, bucket: Bucket) -> list[str]:
        return ["New objects are encrypted."] if self.stored_text(bucket) else []
