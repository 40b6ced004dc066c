"""Whether the overview warns if a bucket has no copy in another region."""

from rs3gw.s3.setting_handlers.form_base import JsonForm, flag_field
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.models import Bucket


class RemoteCopyForm(JsonForm):
    needs_no_copy = flag_field("This bucket needs no copy in another region")


class Handler(JsonSettingHandler):
    title = "Copy in another region"
    tab = Tab.REPLICATION
    meaning = (
        "Mark a bucket that you can afford to lose with this region, such as a cache. The mark "
        "ends the warning on the overview. It does not change any rule or mirror."
    )
    unset = "Needed: the overview warns if there is none."
    form = RemoteCopyForm
    defaults = {"needs_no_copy": False}

    def summary(self, bucket: Bucket) -> list[str]:
        return ["Needs no copy: the overview does not warn."] if self.values(bucket) else []
