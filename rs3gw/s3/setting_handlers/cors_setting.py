"""The web sites that may use a bucket from a browser."""

from dataclasses import replace

from django import forms

from rs3gw.s3 import bucket_settings, cors
from rs3gw.s3.core import cors_rules
from rs3gw.s3.setting_handlers.form_base import RuleForm, Values, text_field
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler, Tab
from rs3gw.storage.models import Bucket


class CorsForm(RuleForm):
    to_xml = staticmethod(cors_rules.cors_xml)
    origins = forms.CharField(
        label="Web sites",
        help_text="Such as https://app.example.com, separated by commas; * for all.",
    )
    methods = forms.MultipleChoiceField(
        label="May send",
        choices=[(method, method) for method in ("GET", "HEAD", "PUT", "POST", "DELETE")],
        widget=forms.CheckboxSelectMultiple,
    )
    headers = text_field("With these request headers", "Separated by commas; * for all.")
    exposed = text_field("And read these response headers", "Multipart uploads need ETag.")
    LISTS = ("origins", "headers", "exposed")

    def current_values(self) -> Values:
        new = cors_rules.CorsRule(origins=(), methods=("GET", "HEAD"), headers=("*",))
        self.rule = self.select_rule(self.settings.cors, new)
        lists = {name: ", ".join(getattr(self.rule, name)) for name in self.LISTS}
        return {**lists, "methods": self.rule.methods}

    def to_document(self, values: Values) -> bytes:
        lists = {name: values[name].replace(",", " ").split() for name in self.LISTS}
        for origin in lists["origins"]:
            if "*" not in origin and origin.count("/") != 2 and origin not in self.rule.origins:
                problem = "Write a site like https://app.example.com, without a slash or path."
                raise forms.ValidationError({"origins": problem})
        return self.with_rule(replace(self.rule, **lists, methods=values["methods"]))


class Handler(S3SettingHandler):
    title = "CORS rules"
    tab = Tab.ACCESS
    meaning = "Which web sites may use this bucket from a browser."
    form = CorsForm
    is_for_team_owners = True
    is_exported = False
    get = staticmethod(cors.get_cors)
    put = staticmethod(cors.put_cors)

    def parse(self, body: bytes) -> bytes:
        return cors_rules.cors_xml(cors_rules.parse_cors(body))

    def summary(self, bucket: Bucket) -> list[str]:
        rules = bucket_settings.for_bucket(bucket).cors
        return [f"{', '.join(r.origins)} may send {', '.join(r.methods)}." for r in rules]

    def warnings(self, bucket: Bucket) -> list[str]:
        rules = bucket_settings.for_bucket(bucket).cors
        return super().warnings(bucket) + cors_rules.warnings(rules)
