"""System check of the S3 endpoint that stores this node's bodies."""

import sys
from typing import Any

from django.conf import settings
from django.core.checks import CheckMessage, Error, Warning, register

from rs3gw.storage.errors import BodyStoreDown


@register("storage")
def check_body_endpoint(app_configs: Any, **_: Any) -> list[CheckMessage]:
    """Try the endpoint, but only in `rs3gw check`: other commands must not wait for it."""
    store = settings.RS3GW_BODY_ENDPOINT
    if store is None or sys.argv[1:2] != ["check"]:
        return []
    from rs3gw.storage.disks.s3_body_client import S3Endpoint

    endpoint = S3Endpoint(store, "")
    try:
        next(endpoint.names(), None)
        keeps_versions = endpoint.keeps_versions()
    except BodyStoreDown as error:
        return [
            Error(
                f"The bucket {store.bucket} of RS3GW_BODY_STORE_URL cannot be used: {error.reason}",
                hint="Check the address and credentials in the settings RS3GW_BODY_STORE_*.",
                id="storage.E001",
            )
        ]
    if not keeps_versions:
        return []
    return [
        Warning(
            f"The bucket {store.bucket} keeps versions, so deleted bodies still take space.",
            hint="Use a bucket without versions: bodies never change.",
            id="storage.W001",
        )
    ]
