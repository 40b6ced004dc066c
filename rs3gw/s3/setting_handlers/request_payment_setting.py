"""Requester Pays, which is always off."""

from django.http import HttpResponse

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.request import S3Request
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler


class Handler(S3SettingHandler):
    form = None

    def get(self, request: S3Request) -> HttpResponse:
        return xml_response(
            xml.document("RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>")
        )

    def put(self, request: S3Request) -> HttpResponse:
        root = xml.parse(read_document(request))
        xml.expect_root(root, "RequestPaymentConfiguration")
        payer = root.findtext("Payer")
        if payer == "Requester":
            raise S3Error(
                "NotImplemented", "Requester Pays is not supported: nobody is billed here."
            )
        if payer != "BucketOwner":
            raise S3Error("MalformedXML", "The Payer must be BucketOwner or Requester.")
        return S3Response()
