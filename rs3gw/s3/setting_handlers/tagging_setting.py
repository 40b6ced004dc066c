"""The tags of a bucket."""

import json

from rs3gw.s3.buckets import operations as buckets
from rs3gw.s3.core import xml
from rs3gw.s3.setting_handlers.form_base import (
    SettingForm,
    Values,
    text_field,
)
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket


class TagsForm(SettingForm):
    tags = text_field("Tags", "One on each line, such as team=finance.", rows=6)

    def current_values(self) -> Values:
        tags = json.loads(self.settings.texts.get("tagging", "{}"))
        # Lines that are not edited keep their meaning, also where a name contains "=".
        self.tag_of_line = {" ".join(f"{k}={v}".split()): (k, v) for k, v in tags.items()}
        return {"tags": "\n".join(self.tag_of_line)}

    def to_document(self, values: Values) -> bytes:
        tags = []
        for line in filter(str.strip, values["tags"].splitlines()):
            name, _, value = line.partition("=")
            tags.append(self.tag_of_line.get(line, (name.strip(), value.strip())))
        return xml.tag_set(tags) if tags else b""


class Handler(S3SettingHandler):
    title = "Tags"
    tab = Tab.SETTINGS
    meaning = "Labels of the bucket, not of its objects."
    form = TagsForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(buckets.get_tagging)
    put = staticmethod(buckets.put_tagging)

    def parse(self, body: bytes) -> bytes:
        return xml.tag_set(xml.parse_tagging(body, tags_max=xml.BUCKET_TAGS_MAX).items())

    def summary(self, bucket: Bucket) -> list[str]:
        return [f"{k} = {v}" for k, v in json.loads(self.stored_text(bucket) or "{}").items()]
