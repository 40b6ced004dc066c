"""The name of each operation in server access logs, made from the table of routes."""

import re

from rs3gw.s3.core import control_routing, operation_routing

DELETED_KEY = "BATCH.DELETE.OBJECT"
PREFLIGHT = "REST.OPTIONS.PREFLIGHT"
# Amazon names a sub-resource by its words in capitals, except for these.
_BUCKET_RESOURCES = {
    "": "BUCKET",
    "delete": "MULTI_OBJECT_DELETE",
    "logging": "LOGGING_STATUS",
    "object-lock": "OBJECT_LOCK_CONFIGURATION",
    "policy": "BUCKETPOLICY",
    "versions": "BUCKETVERSIONS",
}
_OBJECT_RESOURCES = {
    "": "OBJECT",
    "attributes": "OBJECT_ATTRIBUTES",
    "partNumber": "OBJECT",
    "partNumber,uploadId": "PART",
    "tagging": "OBJECT_TAGGING",
    "uploadId": "UPLOAD",
}
_BETWEEN_WORDS = re.compile("[-,]|(?=[A-Z])")


def _build_operation_names() -> dict[str, str]:
    names = {
        operation: f"REST.{method}.SERVICE"
        for method, operation in operation_routing.SERVICE.items()
    }
    for table, irregular in (
        (operation_routing.BUCKET, _BUCKET_RESOURCES),
        (operation_routing.OBJECT, _OBJECT_RESOURCES),
    ):
        for (method, chosen), operation in table.items():
            resource = irregular.get(chosen) or _BETWEEN_WORDS.sub("_", chosen).upper()
            names[operation] = f"REST.{method}.{resource}"
            if operation in operation_routing.COPIES:
                names[operation_routing.COPIES[operation]] = f"REST.COPY.{resource}"
    for method, operation in control_routing.OPERATIONS.items():
        names[operation] = f"REST.{method}.RESOURCE_TAGS"
    # A form is sent to the bucket, but stores an object.
    return names | {"PostObject": "REST.POST.OBJECT"}


NAMES = _build_operation_names()
# What a copy is called in the log of the bucket that it reads from.
SOURCE_NAMES = {
    operation: f"{NAMES[operation]}_GET" for operation in operation_routing.COPIES.values()
}
