"""Static website hosting, which is always off."""

from django.http import HttpResponse

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import S3Response
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler


class Handler(S3SettingHandler):
    form = None

    def get(self, request: S3Request) -> HttpResponse:
        raise S3Error(
            "NoSuchWebsiteConfiguration",
            "The specified bucket does not have a website configuration",
        )

    def delete(self, request: S3Request) -> HttpResponse:
        return S3Response(status=204)
