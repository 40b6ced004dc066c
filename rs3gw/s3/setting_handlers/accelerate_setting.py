"""Transfer Acceleration, which is always off."""

from django.http import HttpResponse

from rs3gw.s3.core import xml
from rs3gw.s3.request import S3Request
from rs3gw.s3.response import xml_response
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler


class Handler(S3SettingHandler):
    form = None

    def get(self, request: S3Request) -> HttpResponse:
        return xml_response(xml.document("AccelerateConfiguration", ""))
