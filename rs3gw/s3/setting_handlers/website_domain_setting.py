"""The domain that an admin has given to a bucket's website."""

from collections.abc import Mapping
from typing import Any

from rs3gw.people import current_login
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.setting_handlers.form_base import JsonForm, Values, text_field
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.s3.websites import publishing, site_hosts
from rs3gw.s3.websites.core.host_names import is_domain
from rs3gw.storage.models import Bucket


class DomainForm(JsonForm):
    domain = text_field("Domain", "Such as www.example.com. Leave it empty to remove the domain.")


class Handler(JsonSettingHandler):
    title = "Website domain"
    tab = Tab.ACCESS
    meaning = (
        "The bucket's website answers at this name; S3 and the admin no longer do. Point the name "
        "at the nodes or their proxy. Only admins can change it."
    )
    form = DomainForm
    defaults = {"domain": ""}
    permission = ADMIN_ONLY
    is_shown_to_team = True

    def parse(self, values: Mapping[str, Any]) -> Values:
        given = values.get("domain", "")
        domain = given.lower().removesuffix(".")
        if given and not is_domain(domain):
            raise ValueError(
                "write a domain such as www.example.com, in ASCII and without scheme, port or path"
            )
        return super().parse({"domain": domain})

    def values(self, bucket: Bucket) -> Values:
        return super().parse({"domain": site_hosts.domain_of(bucket)})

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        if not current_login.has_permission(self.permission):
            raise S3Error("AccessDenied", "Only an admin can change the domain of a website.")
        if values:
            publishing.check_domain(bucket, values["domain"])
        # Of two buckets with one domain, the one that was saved first has it.
        if values != self.values(bucket):
            super().save(bucket, values, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        return list(self.values(bucket).values())

    def warnings(self, bucket: Bucket) -> list[str]:
        domain = site_hosts.domain_of(bucket)
        if domain and domain not in site_hosts.hosts_of(bucket):
            return ["This has no effect here: this node or another bucket uses the name."]
        found = super().warnings(bucket)
        if domain and "website" not in bucket_settings.for_bucket(bucket).texts:
            found.append("The domain shows nothing until you publish the bucket under Website.")
        return found
